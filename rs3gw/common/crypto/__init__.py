"""Encryption of secrets, and of the keys of objects."""
