"""Keeps count of which members have each body, and fills the queue. It touches no file.

`body_triggers` note each change of the index and of this node's table. `table_reports` exchanges
the changes of the members' tables. `sweeps` name the bodies that a change of the map, of a member
or of a disk concerns. For all of them, `body_rows` and `body_states` read what is known, `verdicts`
decides once for the bodies that are alike, and `recording` stores the count and the next step.
`rounds` runs these, in one process at a time.
"""
