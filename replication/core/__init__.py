"""Values and pure functions that all parts of replication share."""
