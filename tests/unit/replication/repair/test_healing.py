"""Placement of bodies, and when each healing action is taken."""

import pytest

from cluster.core.peer_health import PeerHealth, order_for_reading
from cluster.core.placement import Member
from replication.repair.core.healing_schedule import (
    pause_seconds,
)
from rs3gw.bodies.core.body_placement import (
    NodeView,
    Plan,
    make_plan,
    parse_weight,
    violations,
)

AFTER = 1800.0
NOW = 100_000.0


def plan_of(count, **failed_ago):
    nodes = [
        NodeView(
            node_id=f"n{number}",
            failed_since=NOW - failed_ago[f"n{number}"] if f"n{number}" in failed_ago else None,
        )
        for number in range(1, count + 1)
    ]
    return make_plan(nodes, now=NOW, rebuild_after_seconds=AFTER)


def test_recently_failed_member_stays_in_placement():
    plan = plan_of(5, n2=AFTER - 1)
    assert plan.given_up == ()
    assert "n2" in [member.node_id for member in plan.members]
    assert plan.withheld == ""


def test_long_failed_member_is_excluded_from_placement():
    plan = plan_of(5, n2=AFTER)
    assert plan.given_up == ("n2",)
    assert "n2" not in [member.node_id for member in plan.members]


@pytest.mark.parametrize(
    ("count", "failed"),
    [(2, ["n1"]), (3, ["n1", "n2"]), (5, ["n1", "n2"]), (8, ["n1", "n2", "n3"])],
)
def test_many_simultaneous_failures_are_treated_as_local_partition(count, failed):
    plan = plan_of(count, **dict.fromkeys(failed, 10 * AFTER))
    assert plan.given_up == ()
    assert plan.withheld.startswith("possible partition of this node")


def test_members_failing_at_different_times_are_excluded_from_placement():
    plan = plan_of(7, n1=10 * AFTER, n2=5 * AFTER)
    assert plan.given_up == ("n1", "n2")
    plan = plan_of(7, n1=10 * AFTER, n2=5 * AFTER, n3=AFTER / 2)
    assert plan.given_up == ("n1", "n2")


def test_at_most_half_of_members_are_excluded_from_placement():
    plan = plan_of(5, n1=20 * AFTER, n2=15 * AFTER, n3=10 * AFTER)
    assert plan.given_up == ("n1", "n2")
    assert plan.withheld


def test_leaving_member_is_not_chosen_as_holder():
    nodes = [NodeView(node_id="n1", is_leaving=True), NodeView(node_id="n2", weight=2.0)]
    plan = make_plan(nodes, now=NOW, rebuild_after_seconds=AFTER)
    assert plan.holders("0" * 64, 2) == ["n2"]


@pytest.mark.parametrize(
    ("text", "weight"), [("", 1.0), ("0.5", 0.5), ("0", 0.0), ("nan", 1.0), ("-1", 1.0), ("x", 1.0)]
)
def test_invalid_weight_defaults_to_one(text, weight):
    assert parse_weight(text) == weight


def test_placement_reports_too_few_members_or_zones():
    three = tuple(Member(f"n{number}", zone="a") for number in range(3))
    assert violations(Plan(members=three), 5)[0].startswith("Each object should have 5 copies")
    assert "2 zones, but the region has only 1" in violations(Plan(members=three), 2)[0]
    apart = tuple(Member(f"n{number}", zone=f"z{number}") for number in range(3))
    assert violations(Plan(members=apart), 3) == ()
    assert violations(Plan(members=(Member("n1"), Member("n2"))), 2) == ()


def test_healing_pause_scales_with_work():
    assert pause_seconds(2.0, 4.0) == 8.0
    assert pause_seconds(2.0, 0.0) == 0.0


def test_reads_try_holders_first_and_recently_failed_peers_last():
    known = {
        "slow": PeerHealth(latency_seconds=0.5),
        "quick": PeerHealth(latency_seconds=0.002),
        "ill": PeerHealth(failures=3, failed_at=NOW - 1),
        "healed": PeerHealth(failures=1, failed_at=NOW - 5),
    }
    order = order_for_reading(
        ["ill", "stranger", "slow", "quick", "healed"],
        preferred=["ill", "slow", "quick", "healed"],
        known=known,
        now=NOW,
    )
    assert order == ["healed", "quick", "slow", "stranger", "ill"]


def test_response_resets_backoff_and_smooths_latency():
    ill = PeerHealth().after_failure(NOW).after_failure(NOW)
    assert ill.is_backing_off(NOW + 1.9)
    assert not ill.is_backing_off(NOW + 2.1)
    well = ill.after_response(0.1).after_response(0.2)
    assert not well.is_backing_off(NOW)
    assert well.latency_seconds == pytest.approx(0.13)
