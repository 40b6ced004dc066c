"""Backups of a whole region: makes them, reads from them, and brings the region back."""
