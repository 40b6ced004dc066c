"""Keeps what the other region of a mirror deletes, so that the deletes can be undone."""
