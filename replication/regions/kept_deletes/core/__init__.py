"""Decisions about waves of deletes and their undoing, without I/O."""
