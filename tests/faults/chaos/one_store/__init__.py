"""While no fault is active, the nodes of a region must behave as one store."""
