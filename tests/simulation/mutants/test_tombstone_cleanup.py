"""Each broken rule of the cleanup of tombstones is found."""

from collections import Counter

import pytest

from replication.log.core.applied_by_all import CommonProgress
from replication.repair.core.rejoin_decisions import RejoinAction, choose_action
from rs3gw.storage.core.siblings import winner
from tests.simulation import aftermath, tales
from tests.simulation.region import forgetting
from tests.simulation.replica import Rules
from tests.simulation.tombstone_schedules import run_schedule

# Twice what is enough to find each broken rule below.
MUTANT_SCHEDULES = 250


def test_random_simulations_cover_tombstone_scenarios():
    happened = Counter()
    for seed in range(20):
        happened.update(run_schedule(seed).happened.keys())
    for what in ("evicted", "told", "joined", "forgotten", "new disk"):
        assert happened[what] >= 5, happened


def by_age(cut, value):
    """A tombstone goes when it is old."""
    return True


def by_dot_alone(cut, value):
    """A tombstone goes when everyone has it, whatever of what it follows is on its way."""
    return value.stamp.seq <= cut.stable.get(value.stamp.actor, 0)


def purge_despite_lag(cut, value):
    """A tombstone goes though changes from before it may be on their way here."""
    return CommonProgress(stable=cut.stable, settled=cut.settled).is_settled(value)


def tombstones_alone(siblings, is_settled):
    """A tombstone goes, and what it hid beside it shows again."""
    return [s for s in siblings if s.is_tombstone and is_settled(s)]


def winner_alone(siblings, is_settled):
    """What won decides; whether the others are settled is not asked."""
    best = winner(siblings)
    return list(siblings) if best.is_tombstone and is_settled(best) else []


def accept_evicted_writes(known, value):
    """What an evicted node brings back goes in."""
    return RejoinAction.SEND if value.is_own else choose_action(known, value)


MUTANTS = {
    "tombstones die by age": Rules(is_settled=by_age),
    "only members that are heard count": Rules(counts=lambda ago: ago < 1.0),
    "what a tombstone follows is not asked": Rules(is_settled=by_dot_alone),
    "a tombstone leaves its rivals behind": Rules(forgettable=tombstones_alone),
    "rivals of a tombstone need not be settled": Rules(forgettable=winner_alone),
    "the log is trimmed by age": Rules(trims=lambda event, stable: True, passed=max),
    "a new disk goes on under the old writer id": Rules(keeps_actor=True),
    "an evicted node comes straight back": Rules(judge=accept_evicted_writes),
    "an evicted node joins again without a look at what it holds": Rules(reviews=False),
}
MUTANTS_OF_TALES = {
    "changes on their way are not waited for": (
        Rules(is_settled=purge_despite_lag),
        tales.a_rival_is_on_its_way,
    ),
    "an evicted node is listened to": (
        Rules(refuses=False),
        tales.half_a_write_and_a_long_absence,
    ),
}


def survived(rules, workload=forgetting):
    for seed in range(MUTANT_SCHEDULES):
        try:
            aftermath.check_all(run_schedule(seed, rules, workload))
        except AssertionError:
            return False
    return True


@pytest.mark.parametrize("name", MUTANTS)
def test_random_simulation_detects_faulty_tombstone_cleanup(name):
    assert not survived(MUTANTS[name])


@pytest.mark.parametrize("name", MUTANTS_OF_TALES)
def test_scripted_simulation_detects_faulty_tombstone_cleanup(name):
    assert not survived(*MUTANTS_OF_TALES[name])
