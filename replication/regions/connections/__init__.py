"""Adds, pairs, tests and removes remote regions."""
