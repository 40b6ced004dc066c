"""Decides about roles, and merges concurrent changes of a login, as pure functions without I/O."""
