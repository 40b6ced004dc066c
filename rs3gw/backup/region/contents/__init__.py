"""Shows what the backups of the region have."""
