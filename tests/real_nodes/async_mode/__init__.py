"""Nodes that answer a write before the others have it."""
