"""Whatever befalls a region's nodes, their census and queue keep and count the copies on disk."""

import pytest

from tests.simulation.regions.body_life.random_faults import steps_of
from tests.simulation.regions.sequences import require_no_failure
from tests.simulation.seeds import seeds_or

SEEDS = (1, 4)


@pytest.mark.timeout(1800)
@pytest.mark.parametrize("seed", seeds_or(SEEDS))
def test_random_faults_end_with_every_body_on_its_holders(new_region, seed):
    require_no_failure(new_region, steps_of(seed), seed)
