"""Gives the region the keys that only this node has; `replication.log.handed_keys` says why."""

from replication.log import handed_keys
from replication.log.writes.register_writes import write_registers
from rs3gw.common import identity


def hand_over() -> None:
    """Write a register for each set of keys that the region lacks.

    Raises:
        WriteRefused: This node takes no changes now.
    """
    if values := handed_keys.missing_registers():
        write_registers(handed_keys.KEYS, values, author=identity.load().node_id)
