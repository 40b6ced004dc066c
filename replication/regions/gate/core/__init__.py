"""Decisions of the gate, without I/O."""
