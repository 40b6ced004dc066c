"""Traces one key: where it is, and why a copy is missing."""
