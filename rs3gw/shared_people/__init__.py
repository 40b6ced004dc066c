"""Gives all nodes of a region the same people and logins."""
