"""Tests of the start of a node."""
