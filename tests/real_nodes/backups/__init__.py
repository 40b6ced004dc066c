"""Regions come back from their backups."""
