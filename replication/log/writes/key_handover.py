"""Shares this node's own encryption keys with the other nodes of its region (its cluster).

Nodes normally encrypt shared data with keys that they derive from the *cluster secret*, which they
all have. A node that runs without a cluster secret derives the keys from its own secret key. Nodes
that join later need those keys in order to read what that node has encrypted.

`replication.log.handed_keys` encrypts each such set of keys with the cluster secret. This module
writes the results as *registers*: named values that are replicated to all nodes. `hand_over` is
called by a background task, and before stored secrets are re-encrypted for a new secret key.
"""

from replication.log import handed_keys
from replication.log.writes.register_writes import write_registers
from rs3gw.common import identity


def hand_over() -> None:
    """Write a register for each set of encryption keys that the region does not have yet.

    Nothing is written while this node has no cluster secret.

    Raises:
        WriteRefused: This node accepts no changes at the moment.
    """
    if values := handed_keys.missing_registers():
        # `values` maps register names to values, and `KEYS` is the kind of these registers.
        write_registers(handed_keys.KEYS, values, author=identity.load().node_id)
