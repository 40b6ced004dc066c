"""Disks are replaced while other nodes lag: every majority still has each confirmed write."""

from collections import Counter

import pytest

from cluster.core.config import ReplicationMode
from cluster.core.copy_sources import PendingSources
from cluster.core.voting_sets import majority
from replication.log.core.applied_sequences import AppliedRanges
from tests.simulation import aftermath, workloads
from tests.simulation.region import Region
from tests.simulation.replica import Rules
from tests.simulation.world import Weather, seeds

SECONDS, WRITES = 12.0, 80
LOOK_SECONDS = 0.5
MUTANT_SCHEDULES = 60
WEATHER = Weather(crashes=False, partitions=False, item_failures=0.05, loss=0.05)


def run_schedule(seed, rules=None):
    """Let clients write by majority while nodes are cut off for a moment and lose their disks."""
    region = Region(seed, node_count=(3, 3, 4, 5)[seed % 4], rules=rules, weather=WEATHER)
    workloads.create_photos(region)
    for node in region.nodes.values():
        node.mode = ReplicationMode.QUORUM
    rng, names = region.rng, list(region.nodes)
    for _ in range(6):
        begin, name = rng.random() * SECONDS, rng.choice(names)
        region.after(begin, lambda name=name: region.split([name]))
        region.after(begin + rng.uniform(0.1, 1.0), region.cut.clear)
        # Soon after, and maybe once more while the new disk is filled.
        for delay_seconds in (rng.uniform(0.1, 1.5), rng.uniform(1.5, 3.0)):
            victim = rng.choice(names)
            region.after(begin + delay_seconds, lambda victim=victim: region.lose_disk(victim))
    for _ in range(WRITES):
        region.after(rng.random() * SECONDS, lambda: write(region))
    region.after(0, lambda: check_repeatedly(region))
    region.run(SECONDS)
    return region


def write(region):
    """Let a client write through some member."""
    if nodes := region.at_work():
        workloads.one_object(region, "photos", region.rng.choice(nodes))


def check_repeatedly(region):
    """Check what was confirmed, again and again."""
    confirmed_writes_meet_every_majority(region)
    region.after(LOOK_SECONDS, lambda: check_repeatedly(region))


def confirmed_writes_meet_every_majority(region):
    """Of any majority that is asked about a key, one member has its confirmed writes."""
    members = [node for node in region.nodes.values() if node.is_active_member()]
    for done in region.writes:
        if done.outcome == "acknowledged":
            lacking = [node.node_id for node in members if not has_seen(node, done)]
            assert len(lacking) < majority(len(region.nodes)), f"{lacking} lack {done.dot}"


def has_seen(node, done):
    """Return whether a node has a write, or what replaced it."""
    actor, seq = done.dot
    values = node.disk.keys.get((done.incarnation, done.key), ())
    is_applied = node.disk.applied.get(actor, AppliedRanges()).contains(seq)
    return is_applied or any(value.history().covers(actor, seq) for value in values)


@pytest.mark.parametrize("seed", seeds(150))
def test_confirmed_writes_survive_new_disks_one_at_a_time(seed):
    region = run_schedule(seed)
    region.settle()
    confirmed_writes_meet_every_majority(region)
    aftermath.check_all(region)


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
