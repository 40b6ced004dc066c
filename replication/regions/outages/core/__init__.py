"""Pure predictions of outages and removals."""
