"""Exports the region's configuration as a document, and plans and applies changes to it."""
