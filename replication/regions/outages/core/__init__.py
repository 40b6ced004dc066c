"""Computes the effects of an outage and of a node's removal, as pure functions without I/O."""
