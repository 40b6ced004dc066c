"""Filters and formats bucket notifications, as pure functions without I/O."""
