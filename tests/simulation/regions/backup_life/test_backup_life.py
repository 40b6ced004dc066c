"""Whatever befalls a site and its backups, what the admin shows as restorable restores."""

import pytest

from tests.simulation.regions.backup_life.random_steps import steps_of
from tests.simulation.regions.sequences import require_no_failure
from tests.simulation.seeds import seeds_or

# Together, they take each kind of step.
SEEDS = (0, 23)


@pytest.mark.timeout(1800)
@pytest.mark.parametrize("seed", seeds_or(SEEDS))
def test_what_is_shown_as_restorable_restores(new_backups, seed):
    require_no_failure(new_backups, steps_of(seed), seed)
