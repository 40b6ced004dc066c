"""Lives on real processes."""
