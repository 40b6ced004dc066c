"""Hostile input for everything that reads what comes over the network."""
