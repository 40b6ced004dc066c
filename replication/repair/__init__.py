"""Finds and repairs what the nodes of a region lack: index entries, objects' bytes and deletes.

`anti_entropy` compares the indexes of two nodes, and `catch_up` protects reads after a node was
down. `healing` runs the repair of files, `placement` keeps the map of which nodes store them, and
`protection` reports how safe the data is. `log_and_tombstone_cleanup` deletes the records that no
node needs any more.
"""
