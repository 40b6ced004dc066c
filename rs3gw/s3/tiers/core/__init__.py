"""Pure functions about moved objects."""
