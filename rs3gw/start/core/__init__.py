"""The decisions that a node makes at its start, as pure functions without any I/O."""
