"""Keeps track of which nodes belong to the region and which of them are up.

A region is a group of nodes that serve the same buckets, and its nodes are called members. There is
no leader: each node has its own membership table, and gossip makes the tables agree. This package
also carries the signed requests between nodes. It knows nothing of objects.

Begin with `selectors`, which reads the table, and `services`, which changes it. `core` has the
decisions. `rpc` calls other nodes, and `peer` answers them. README.md has examples.
"""
