"""Pure functions about the trace of a key."""
