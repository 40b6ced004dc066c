"""Data and neighbours of other releases."""
