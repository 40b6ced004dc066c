"""Replicates to the whole region the encryption keys that only this node has.

A node that once ran without a cluster secret has encrypted data with keys of its own, which the
other nodes need in order to read that data. `replication.log.handed_keys` explains this and
prepares the values. This module writes them as registers, which are settings that are replicated to
all nodes. A background task calls it, and so does the change of a node's secret key.
"""

from replication.log import handed_keys
from replication.log.writes.register_writes import write_registers
from rs3gw.common import identity


def hand_over() -> None:
    """Write a register for each set of encryption keys that the region does not have yet.

    Raises:
        WriteRefused: This node accepts no changes at the moment.
    """
    if values := handed_keys.missing_registers():
        write_registers(handed_keys.KEYS, values, author=identity.load().node_id)
