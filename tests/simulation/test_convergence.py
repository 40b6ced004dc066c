"""Several nodes, a bad network, bad clocks and crashes: the rules hold for every seed."""

import pytest

from rs3gw.storage.core.conflict_winner import first_write
from tests.simulation import checkers, workloads
from tests.simulation.replica import Rules
from tests.simulation.seeds import seeds
from tests.simulation.world import World


@pytest.mark.parametrize("seed", seeds(120))
def test_three_nodes_converge_under_random_object_operations(seed):
    world = World(seed)
    workloads.objects(world)
    world.settle()
    checkers.check_all(world)


@pytest.mark.parametrize("seed", seeds(120))
def test_three_nodes_converge_under_random_bucket_operations(seed):
    world = World(seed)
    workloads.buckets(world)
    world.settle()
    checkers.check_all(world)


@pytest.mark.parametrize("seed", seeds(20))
def test_five_nodes_converge(seed):
    world = World(seed, node_count=5)
    workloads.buckets(world)
    world.settle()
    checkers.check_all(world)


def most_seen(siblings):
    """Prefer whoever had seen most: a resolver of an operator's own."""
    return max(siblings, key=lambda s: (len(s.context), s.stamp.order_key()))


@pytest.mark.parametrize("pick", [first_write, most_seen])
@pytest.mark.parametrize("seed", seeds(30))
def test_three_nodes_converge_with_every_conflict_strategy(seed, pick):
    world = World(seed, rules=Rules(strategy=lambda actor: pick))
    workloads.objects(world)
    world.settle()
    checkers.check_all(world)
