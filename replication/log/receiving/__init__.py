"""Applies the events that other nodes and regions send."""
