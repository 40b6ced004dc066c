"""Nodes and sites behind one address."""
