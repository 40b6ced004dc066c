"""Stores this node's buckets and objects. It knows nothing of other nodes.

The index is the metadata of all objects, and lives in the database. Begin with `models`, then
`versions`, which changes the index, and `selectors`, which reads it. `commit` runs the
transactions. `disks` keeps the bytes of objects in files, and `core` has the decisions.
"""
