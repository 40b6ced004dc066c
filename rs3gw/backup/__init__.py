"""Makes, schedules and restores backups. There are three kinds.

- `region` backs up a whole region into `packs`, which are encrypted files at a destination.
- `services` backs up one node as one file.
- `on_disks` and `journal` keep a copy of a node's database on that node's own object disks.

`due_backups` starts the scheduled backups, and `rehearsal` tests a restore. The formats are
described in docs/internals/backup-format.md.
"""
