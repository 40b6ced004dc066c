"""Recovery from a wall clock that was ahead."""
