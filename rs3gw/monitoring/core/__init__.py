"""Describes the states of nodes and replication links as plain values, without any I/O."""
