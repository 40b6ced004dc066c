"""The rehearsal of a restore: making its node, and checking its objects."""
