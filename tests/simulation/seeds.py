"""Which seeds the simulations run: the first few, or all with `ALL_SEEDS=1`."""

import os

RUNS_ALL = bool(os.environ.get("ALL_SEEDS"))
FEW = 5


def seeds(count):
    """Return seeds below `count` for a simulated network, or the one that SEED names."""
    if named := os.environ.get("SEED"):
        return [int(named)]
    return list(range(count if RUNS_ALL else min(count, FEW)))


def seeds_or(usual):
    """Return the seeds that MODEL_SEEDS names, as in 7 or 100-199, or else usual ones."""
    first, _, last = os.environ.get("MODEL_SEEDS", "").partition("-")
    if first:
        return range(int(first), int(last or first) + 1)
    return usual if RUNS_ALL else usual[:1]
