"""Many clients and large objects."""
