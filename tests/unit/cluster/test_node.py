"""Node state as derived from lifecycle and liveness."""

import pytest

from cluster.core.node import Lifecycle, Liveness, NodeState, combined_state, is_valid_transition
from tests.unit.cluster.nodes import info


def test_node_states_match_specification():
    assert [s.name for s in NodeState] == ["STARTING", "JOINING", "ACTIVE", "LEAVING", "FAILED"]


@pytest.mark.parametrize("lifecycle", [s for s in Lifecycle if s != Lifecycle.LEFT])
def test_failed_liveness_overrides_node_lifecycle_state(lifecycle):
    assert combined_state(lifecycle, Liveness.FAILED) is NodeState.FAILED
    assert combined_state(lifecycle, Liveness.SUSPECT).value == lifecycle.value
    assert combined_state(lifecycle, Liveness.ALIVE).value == lifecycle.value


def test_departed_node_never_shows_as_failed():
    assert combined_state(Lifecycle.LEFT, Liveness.FAILED) is NodeState.LEAVING


def test_every_state_can_transition_to_starting():
    assert all(is_valid_transition(state, Lifecycle.STARTING) for state in Lifecycle)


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
    assert not is_valid_transition(old, new)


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
