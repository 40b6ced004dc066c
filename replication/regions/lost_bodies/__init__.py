"""Gets bodies that no node of this region can read from a paired region, and serves its own."""
