"""Nodes join, stop, leave and come back."""
