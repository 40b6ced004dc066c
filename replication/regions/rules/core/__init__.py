"""Pure functions that describe and preview rules."""
