"""Conditions, their findings, and how those of several nodes become one list."""
