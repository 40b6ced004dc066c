"""Decides which changes from another region are accepted, as pure functions without I/O."""
