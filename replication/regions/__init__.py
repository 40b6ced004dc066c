"""Replication between regions, with one folder for each feature."""
