"""Makes, schedules and restores backups: of a region in packs, and of a node as one file."""
