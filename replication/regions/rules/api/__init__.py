"""Serves the REST API for replication rules and for their preview."""
