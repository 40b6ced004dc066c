"""A new disk that counts too early is found."""

from collections import Counter

import pytest

from cluster.core.copy_sources import PendingSources
from cluster.core.voting_sets import majority
from tests.simulation.new_disk_schedules import run_schedule
from tests.simulation.replica import Rules

MUTANT_SCHEDULES = 60


def test_random_simulations_cover_disk_replacement_scenarios():
    happened = Counter()
    for seed in range(20):
        happened.update(run_schedule(seed).happened.keys())
    for what in ("new disk", "new disk while joining", "copied from one of several"):
        assert happened[what] >= 5, happened


def one_is_enough(own_id, member_sets, copied):
    """A new disk counts when one member was copied, which may be behind itself."""
    return None if copied else PendingSources(1, ())


def one_less_than_enough(own_id, member_sets, copied):
    """A majority of the others is asked, though one of the confirmations may be lost."""
    (members,) = member_sets
    return (
        None
        if len(copied) >= max(1, len(members) - majority(len(members)))
        else PendingSources(1, ())
    )


MUTANTS = {
    "a new disk counts when one member was copied": Rules(awaited=one_is_enough),
    "a new disk counts one member too early": Rules(awaited=one_less_than_enough),
}


@pytest.mark.parametrize("name", MUTANTS)
def test_simulator_detects_faulty_initial_copy_logic(name):
    with pytest.raises(AssertionError, match="lack"):
        for seed in range(MUTANT_SCHEDULES):
            run_schedule(seed, MUTANTS[name])
