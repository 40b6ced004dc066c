"""Short stories that have once gone wrong."""
