"""The journal: each change of the index since its backup, on the same disks.

Triggers put `notes` of changed rows into the database. Before the node answers, `writing` appends
those rows to `segments` on the disks. A recovery restores a backup, and `replay` adds the rest.
"""
