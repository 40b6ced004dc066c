"""The census: counts which nodes have the files of each body, and fills the repair queue.

A body is the stored bytes of an object, named by their SHA-256. Each node runs its own census. The
census only reads and writes the database, and touches no file of a body.

Three modules find the bodies that must be counted again:

- `body_triggers` notes each change of the index of objects and of this node's table of files.
- `table_reports` exchanges the changes of that table with the other nodes of the region.
- `sweeps` names the bodies that a change of the placement map, of a node or of a disk concerns.

For each such body, `body_rows` and `body_states` read what is known, `verdicts` decides what this
node must do next, and `recording` stores the new count and the next step. `rounds` runs all of
these modules, in one process at a time.
"""
