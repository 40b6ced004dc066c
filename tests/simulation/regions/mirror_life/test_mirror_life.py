"""Whatever befalls two mirrored sites, no status claims too much, and they end up equal."""

import pytest

from tests.simulation.regions.mirror_life.random_lives import steps_of
from tests.simulation.regions.sequences import require_no_failure
from tests.simulation.seeds import seeds_or

# With `tests/stories`, they take each kind of step.
SEEDS = (23, 79)


@pytest.mark.timeout(1800)
@pytest.mark.parametrize("seed", seeds_or(SEEDS))
def test_random_life_keeps_statuses_true_and_ends_with_equal_sites(new_life, seed):
    require_no_failure(new_life, steps_of(seed), seed)
