"""Computes the admin's charts and its map of replication for SVG, without any I/O."""
