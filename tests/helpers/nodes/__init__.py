"""Starts real nodes as processes on loopback, and drives them as users do."""
