"""The decisions of a start, as pure functions."""
