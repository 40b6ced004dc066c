"""The next startup step, up to active membership."""

import pytest

from cluster.core.discovery import StartupState, StartupStep, copy_sources, next_step
from cluster.core.node import Lifecycle, Liveness
from tests.unit.cluster.nodes import info

STARTING, JOINING = Lifecycle.STARTING, Lifecycle.JOINING


def situation(lifecycle, **known):
    values = {"is_member": False, "has_seeds": True, "has_met_seed": False, **known}
    return StartupState(lifecycle=lifecycle, **values)


def test_node_without_seeds_activates_immediately():
    assert next_step(situation(STARTING, has_seeds=False)) is StartupStep.ACTIVATE


def test_new_node_retries_unreachable_seeds():
    assert next_step(situation(STARTING)) is StartupStep.CONTACT_SEEDS
    assert next_step(situation(STARTING, has_tried=True)) is StartupStep.CONTACT_SEEDS


def test_node_joins_after_reaching_seed():
    assert next_step(situation(STARTING, has_met_seed=True)) is StartupStep.JOIN


def test_restarted_member_tries_seeds_once_then_continues():
    assert next_step(situation(STARTING, is_member=True)) is StartupStep.CONTACT_SEEDS
    assert next_step(situation(STARTING, is_member=True, has_tried=True)) is StartupStep.JOIN
    assert next_step(situation(JOINING, is_member=True)) is StartupStep.ACTIVATE


@pytest.mark.parametrize("is_member", [True, False])
def test_joining_node_first_compares_state_with_peers(is_member):
    known = {"is_member": is_member, "peers": [info("b")]}

    assert next_step(situation(JOINING, **known)) is StartupStep.COMPARE
    compared = next_step(situation(JOINING, **known, has_compared=True))
    assert compared is (StartupStep.ACTIVATE if is_member else StartupStep.COPY)


def test_node_activates_when_all_peers_are_joining():
    peers = [info("b", lifecycle=JOINING), info("c", lifecycle=STARTING)]

    assert next_step(situation(JOINING, peers=peers, has_compared=True)) is StartupStep.ACTIVATE


def test_new_node_copies_from_an_active_member_first():
    peers = [info("b", lifecycle=JOINING), info("c")]

    known = {"peers": peers, "has_compared": True}
    assert next_step(situation(JOINING, **known)) is StartupStep.COPY
    assert next_step(situation(JOINING, **known, has_copied=True)) is StartupStep.ACTIVATE


@pytest.mark.parametrize(
    "away",
    [info("b", liveness=Liveness.FAILED), info("b", lifecycle=STARTING, is_member=True)],
    ids=["failed", "restarting"],
)
def test_new_node_is_not_active_without_a_member_to_copy_from(away):
    assert next_step(situation(JOINING, peers=[away], has_compared=True)) is StartupStep.COPY
    assert copy_sources([away]) == ()


@pytest.mark.parametrize("lifecycle", [Lifecycle.ACTIVE, Lifecycle.LEAVING, Lifecycle.LEFT])
def test_active_leaving_or_departed_node_has_no_startup_step(lifecycle):
    assert next_step(situation(lifecycle)) is StartupStep.NOTHING


def test_copy_sources_prefer_active_over_leaving_members():
    peers = [
        info("a", lifecycle=Lifecycle.LEAVING),
        info("b"),
        info("d", liveness=Liveness.SUSPECT),
        info("e", lifecycle=JOINING),
    ]

    assert [node.node_id for node in copy_sources(peers)] == ["b", "a"]
