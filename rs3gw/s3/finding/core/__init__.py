"""Compares names and adds up sizes, without I/O."""
