"""Serves the REST API for alerts, their rules and their channels."""
