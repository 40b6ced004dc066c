"""Decides when an alert fires, and formats its messages, as pure functions without I/O."""
