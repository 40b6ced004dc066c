"""Counts and majorities."""

import pytest

from cluster.core.node import Lifecycle, Liveness, health_of
from cluster.core.voting_sets import majority
from tests.unit.cluster.nodes import info


def test_health_counts_total_healthy_and_failed_nodes():
    nodes = [
        info("a"),
        info("b", liveness=Liveness.FAILED),
        info("c", liveness=Liveness.SUSPECT),
        info("d", lifecycle=Lifecycle.JOINING),
    ]

    health = health_of(nodes)

    assert (health.total_nodes, health.healthy_nodes, health.failed_nodes) == (4, 1, 1)


@pytest.mark.parametrize(("size", "needed"), [(1, 1), (2, 2), (3, 2), (4, 3), (5, 3)])
def test_majority_is_more_than_half(size, needed):
    assert majority(size) == needed


def test_two_halves_never_both_have_a_majority():
    for size in range(1, 20):
        assert 2 * majority(size) > size
