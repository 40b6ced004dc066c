"""Describes replication rules and computes their previews, as pure functions without I/O."""
