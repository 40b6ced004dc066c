"""The census: tracks which nodes store each object's bytes, and queues repairs where needed.

A *body* is the stored bytes of an object, named by their SHA-256. It is kept as files (whole copies
or erasure-coded pieces) on the nodes of a region, which is a cluster. Each node lists its own files
in a database table, and runs its own census in the background. The census works from these lists,
and never opens a body's file.

To *count* a body is to work out which nodes have which of its files. Three modules find the bodies
that must be counted again:

- `body_triggers` notes a body when an object begins or ceases to refer to it, or when this node's
  files of it change.
- `table_reports` exchanges the changes of the lists of files with the other nodes.
- `sweeps` finds the bodies that are affected by a change of a node, of a disk, or of the placement
  map, which says on which nodes each body belongs.

For each such body, `body_rows` and `body_states` read what is known, and `verdicts` decides this
node's next step, such as fetching a missing copy. `recording` stores the count, and puts the step
into the repair queue. `rounds` runs the census, in one process of the node at a time.
"""
