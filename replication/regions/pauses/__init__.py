"""Pauses all replication to other regions."""
