"""Tells every node the region's backup schedules, and how the last backups ended.

`rs3gw.backup` makes the backups. This package lies in a lower layer, so that metrics and pages can
report on backups without importing that code. Begin with `backup_registers`, which stores the
state, and `node_backups`, which reads it.
"""
