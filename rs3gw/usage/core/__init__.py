"""Computations about space and its growth."""
