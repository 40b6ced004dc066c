"""Replication: the event log, repair between nodes, and copying between regions."""
