"""Decides how runs of deletes (waves) are grouped and undone, as pure functions without I/O."""
