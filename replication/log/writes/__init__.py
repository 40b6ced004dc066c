"""Writes that begin on this node, and the waiting and reading that their consistency needs."""
