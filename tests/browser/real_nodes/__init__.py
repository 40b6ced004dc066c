"""Whole tasks in a browser, on clusters of real nodes."""
