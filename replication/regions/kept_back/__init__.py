"""Versions that another region has deleted, and that this region still has."""
