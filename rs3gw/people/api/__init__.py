"""Serves the REST API for the people who log in, and for their API tokens."""
