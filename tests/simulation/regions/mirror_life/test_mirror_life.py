"""Whatever befalls two mirrored sites, no status claims too much, and they end up equal."""

import pytest

from tests.simulation.regions.mirror_life.random_lives import steps_of
from tests.simulation.regions.sequences import failure_of, shortened
from tests.simulation.seeds import seeds_or

# With `tests/stories`, they take each kind of step.
SEEDS = (23, 79)


@pytest.mark.timeout(1800)
@pytest.mark.parametrize("seed", seeds_or(SEEDS))
def test_random_life_keeps_statuses_true_and_ends_with_equal_sites(new_life, seed):
    steps = steps_of(seed)
    if message := failure_of(new_life, steps):
        # Shortening takes minutes, so only a seed that is run alone gets it.
        if len(seeds_or(())) == 1:
            steps, message = shortened(new_life, steps, message)
        pytest.fail("\n".join([f"MODEL_SEEDS={seed}: {message}", *map(str, steps)]), pytrace=False)
