"""Serves the REST API for remote regions, and for pairing with them."""
