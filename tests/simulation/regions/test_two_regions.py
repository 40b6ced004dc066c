"""Whatever three accounts and two admins do, the invariants of `oracle` and `world` hold."""

import random
from collections import Counter

import pytest

from tests.simulation.regions.sequences import Chooser, shortened
from tests.simulation.seeds import seeds_or

STEPS = 40
# Together they meet each kind of collision that the oracle counts.
SEEDS = (0, 6, 7, 8, 28)


@pytest.mark.timeout(900 + 60 * len(seeds_or(SEEDS)))
def test_random_two_region_operations_preserve_invariants(new_world):
    met = Counter()
    for seed in seeds_or(SEEDS):
        steps, message = [], ""
        with new_world() as world:
            try:
                for step in Chooser(world, random.Random(seed)).steps(STEPS):
                    steps.append(step)
                    world.take(*step)
            except AssertionError as error:
                message = str(error)
            met += world.oracle.met
        if message:
            print(f"Seed {seed} fails: {message}")  # noqa: T201  (shortening takes minutes)
            steps, message = shortened(new_world, steps, message)
            pytest.fail("\n".join([f"Seed {seed}: {message}", *map(str, steps)]), pytrace=False)
    print(dict(met))  # noqa: T201  (`-s` shows how often steps have collided)
