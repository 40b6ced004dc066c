"""Fixed sequences of steps on the simulated regions of `tests/simulation/regions`."""
