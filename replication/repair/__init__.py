"""Finds and repairs what nodes of a region lack: entries, bodies and deletes."""
