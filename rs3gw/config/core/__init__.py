"""Parses configurations and computes plans, without I/O."""
