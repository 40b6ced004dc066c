"""A rule has arrived only if no evidence says otherwise, and none is missing."""

import pytest

from replication.regions.sync_status.core.in_sync import (
    Evidence,
    SyncVerdict,
    add_rules,
    judge_again,
)
from replication.regions.sync_status.core.rule_status import Amount, RuleEvidence, status_of

THREE = Amount(count=3, size_bytes=30, seconds=7.0)
SILENT = ["node-2 does not answer."]
CASES = [
    ({"waiting": THREE}, "waiting", "copying"),
    ({"deleted": THREE}, "waiting", "copying"),
    ({"job": Amount()}, "waiting", "copying"),
    ({"is_paused": True}, "waiting", "paused"),
    ({"is_region_paused": True}, "waiting", "region_paused"),
    ({"waiting": THREE, "error": "No route."}, "waiting", "failing"),
    ({"job": THREE, "silence": "eu does not answer."}, "waiting", "failing"),
    ({"waiting": THREE, "stop": "A lane is paused."}, "waiting", "stopped"),
    ({"held_deletes": 40}, "waiting", "deletes_held"),
    ({"unconfirmed": "Not counted."}, "waiting", "not_confirmed"),
    ({"parked": THREE}, "failed", "parked"),
    ({"refusal": "Not allowed."}, "failed", "refused"),
    ({"missing": "Some differ."}, "failed", "objects_missing"),
    ({"silence": "eu does not answer."}, "unknown", "destination_silent"),
    ({"unknown": SILENT}, "unknown", "node_silent"),
]


def status(**evidence):
    return status_of(RuleEvidence(region="eu", **evidence))


@pytest.mark.parametrize(("evidence", "state", "cause"), CASES)
def test_each_obstacle_is_named_and_keeps_the_link_out_of_sync(evidence, state, cause):
    found = status(**evidence)
    assert (found.state, found.cause) == (state, cause)
    assert found.tone != "ok" and found.progress.percent != 100
    verdict = judge_again(SyncVerdict(True, ()), add_rules(Evidence(), [("out", found)]))
    assert not verdict.is_in_sync and verdict.reasons


def test_rule_without_backlog_has_arrived_although_changes_of_other_rules_fail():
    found = status(error="No route.", stop="A lane is paused.")
    assert (found.state, found.progress.percent) == ("arrived", 100)


def test_rule_that_is_off_owes_nothing():
    found = status(is_enabled=False, waiting=THREE)
    assert (found.state, found.objects) == ("off", 0)


def test_objects_in_both_the_log_and_the_first_copy_count_once():
    found = status(waiting=THREE, job=Amount(count=5, size_bytes=50, seconds=9.0), deleted=THREE)
    assert (found.objects, found.oldest_seconds) == (8, 9.0)


def test_link_has_the_backlog_of_all_nodes_and_names_a_silent_one():
    rules = [("out", status(waiting=Amount(count=32), unknown=SILENT))]
    evidence = add_rules(Evidence(waiting=9), rules)
    assert (evidence.waiting, list(evidence.obstacles)) == (32, SILENT)


@pytest.mark.parametrize("more", [{"unknown": SILENT}, {"unconfirmed": "No."}, {"job": Amount()}])
def test_young_changes_hide_no_other_cause(more):
    assert status(waiting=THREE).has_only_changes_within(8.0)
    assert not status(waiting=THREE, **more).has_only_changes_within(8.0)
