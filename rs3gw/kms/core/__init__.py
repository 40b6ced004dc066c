"""Decisions about named keys, without I/O."""
