"""A long line between two sites on this machine, and nodes at its ends."""
