"""Runs unchanged programs in simulated time, one thread at a time, with seeded chance."""
