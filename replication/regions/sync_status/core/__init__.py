"""Decides whether copies in other regions are up to date, as pure functions without I/O."""
