"""Decisions about websites, without I/O."""
