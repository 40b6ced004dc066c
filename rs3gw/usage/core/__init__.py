"""Computes the region's space and its growth, as pure functions without I/O."""
