"""Backs a node's index up to the node's own object disks, and recovers the index from there.

The index is the metadata of all objects, which lives in the database. A node without enough peers
has no other copy of it. `rs3gw.backup.journal` adds the changes since the last backup.
"""
