"""Parses lifecycle rules, and decides which versions expire, as pure functions without I/O."""
