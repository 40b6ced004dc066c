"""Node state as derived from lifecycle and liveness."""

import pytest

from cluster.core.node import Lifecycle, Liveness, NodeState, can_become, project
from tests.unit.cluster.nodes import info


def test_node_states_match_specification():
    assert [s.name for s in NodeState] == ["STARTING", "JOINING", "ACTIVE", "LEAVING", "FAILED"]


@pytest.mark.parametrize("lifecycle", [s for s in Lifecycle if s != Lifecycle.LEFT])
def test_failed_overrides_every_state(lifecycle):
    assert project(lifecycle, Liveness.FAILED) is NodeState.FAILED
    assert project(lifecycle, Liveness.SUSPECT).value == lifecycle.value
    assert project(lifecycle, Liveness.ALIVE).value == lifecycle.value


def test_departed_node_never_shows_as_failed():
    assert project(Lifecycle.LEFT, Liveness.FAILED) is NodeState.LEAVING


def test_every_state_can_transition_to_starting():
    assert all(can_become(state, Lifecycle.STARTING) for state in Lifecycle)


@pytest.mark.parametrize(
    ("old", "new"),
    [
        (Lifecycle.LEFT, Lifecycle.ACTIVE),
        (Lifecycle.ACTIVE, Lifecycle.LEFT),
        (Lifecycle.ACTIVE, Lifecycle.JOINING),
        (Lifecycle.LEAVING, Lifecycle.ACTIVE),
    ],
)
def test_transitions_cannot_skip_states(old, new):
    assert not can_become(old, new)


@pytest.mark.parametrize(
    ("node", "expected"),
    [
        (info("a"), True),
        (info("a", lifecycle=Lifecycle.LEAVING), True),
        (info("a", lifecycle=Lifecycle.JOINING), False),
        (info("a", lifecycle=Lifecycle.STARTING, is_member=True), False),
        (info("a", liveness=Liveness.SUSPECT), False),
        (info("a", liveness=Liveness.FAILED), False),
    ],
)
def test_only_reachable_working_members_are_routable(node, expected):
    assert node.is_routable is expected
