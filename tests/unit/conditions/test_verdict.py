"""The sentence at the top of the overview: the worst thing first, in plain words."""

from datetime import UTC, datetime, timedelta

import pytest

from rs3gw.conditions.core import declared
from rs3gw.conditions.findings.core.headline_and_findings import (
    format_past_time,
    list_problems,
    overview_headline,
)
from rs3gw.monitoring.core.state_facts import LinkFacts, LinkState, NodeFacts

NOW = datetime(2026, 11, 23, 15, 0, tzinfo=UTC)


def link(destination="us-east-1-2", **facts):
    return LinkFacts(destination=destination, kind=facts.pop("kind", "member"), **facts)


def node(node_id, **facts):
    return NodeFacts(node_id=node_id, state="Active", tone="ok", **facts)


def sentence(nodes=(), links=()):
    problems = list_problems(nodes, links, NOW)
    return overview_headline(problems, nodes, links, declared.ALL_CLEAR.finding()).found_by("a")


def test_healthy_cluster_has_ok_headline():
    found = sentence([node("a"), node("b")], [link()])

    assert found.tone == "ok"
    assert found.headline == "Everything written here has reached every node"


def test_headline_names_region_if_present():
    links = [link(), link("eu-west-1", kind="region")]

    assert sentence([node("a"), node("b")], links).headline.endswith("every node and region")
    assert sentence([node("a")], links[1:]).headline.endswith("has reached every region")


def test_standalone_node_is_reported_as_standalone():
    assert sentence([node("a")]).headline == "This is a standalone node"


def test_changes_in_flight_cause_no_warning():
    found = sentence([node("a")], [link(waiting=12, lag_seconds=0.4)])

    assert found.tone == "ok"
    assert found.headline == "12 changes on the way, none late"


def test_lagging_link_warns_with_lag_and_backlog():
    found = sentence(
        [node("a")],
        [link(waiting=340, waiting_bytes=2**20, lag_seconds=20.0, rate_bytes_per_second=2**18)],
    )

    assert found.tone == "warn"
    assert found.headline == "us-east-1-2 is 20 s behind: 340 changes (1.0 MiB) waiting"
    assert "4.0 s" in found.detail


def test_unreachable_node_is_reported():
    gone = node("us-east-1-3", is_up=False, last_seen_at=NOW - timedelta(minutes=58))
    found = sentence([node("a"), gone], [link("us-east-1-3", waiting=12, lag_seconds=900)])

    assert found.tone == "bad"
    assert found.headline == (
        "us-east-1-3 has not answered since 14:02 UTC: 12 changes wait for it"
    )


def test_single_waiting_change_uses_singular():
    gone = node("b", is_up=False, last_seen_at=NOW)

    assert "1 change waits for it" in sentence([gone], [link("b", waiting=1)]).headline


def test_several_unreachable_nodes_are_reported_together():
    gone = [node(name, is_up=False, last_seen_at=NOW) for name in ("c", "b")]
    found = sentence([node("a"), *gone], [link("b", waiting=3), link("c", waiting=5)])

    assert found.headline == "2 nodes do not answer: b, c; up to 5 changes wait for them"


def test_lost_joining_node_causes_no_warning():
    joining = node("b", is_up=False, counts=False)

    assert sentence([node("a"), joining], [link()]).tone == "ok"


def test_parked_changes_require_operator_action():
    found = sentence([node("a")], [link(parked=1, waiting=900, lag_seconds=60)])

    assert found.headline == "1 change cannot be delivered and needs you"


def test_failing_link_shows_its_error():
    found = sentence([node("a")], [link(error="refused our key", waiting=3, lag_seconds=70)])

    assert found.tone == "bad"
    assert "refused our key" in found.detail


def test_paused_link_is_reported_without_alarm():
    found = sentence([node("a")], [link(lanes=4, lanes_paused=4, waiting=7)])

    assert found.tone == "info"
    assert found.headline == "The link to us-east-1-2 is paused: 7 changes waiting"


def test_failing_link_outranks_paused_link():
    links = [link("p", lanes_paused=1), link("f", error="down", waiting=1, lag_seconds=9)]

    assert sentence([node("a")], links).headline.startswith("f is 9.0 s behind")


@pytest.mark.parametrize(
    ("facts", "state"),
    [
        ({}, LinkState.ON_TIME),
        ({"waiting": 3, "lag_seconds": 0.1}, LinkState.COPYING),
        ({"waiting": 3, "lag_seconds": 16.0}, LinkState.BEHIND),
        ({"waiting": 3, "error": "x"}, LinkState.FAILING),
        ({"error": "x"}, LinkState.ON_TIME),
        ({"lanes": 2, "lanes_paused": 1}, LinkState.PARTLY_PAUSED),
        ({"lanes": 2, "lanes_paused": 2, "error": "x", "waiting": 1}, LinkState.PAUSED),
        ({"lanes_held": 1}, LinkState.HELD),
    ],
)
def test_link_state_is_derived_from_its_status(facts, state):
    assert link(**facts).state == state


def test_link_without_data_shows_dash_for_lag():
    assert link().lag_text == "–"


def test_time_before_today_includes_date():
    assert format_past_time(NOW - timedelta(hours=2), NOW) == "13:00 UTC"
    assert format_past_time(NOW - timedelta(days=1), NOW) == "22 November 15:00 UTC"
    assert format_past_time(None, NOW) == "it was first configured"


def test_link_at_bandwidth_limit_offers_to_lift_it():
    facts = {"waiting": 40, "waiting_bytes": 2**30, "lag_seconds": 60.0, "kind": "region"}
    limit = {"limit_name": "region/eu", "limit_bytes_per_second": 10**6}
    slow = sentence([node("a")], [link("eu", rate_bytes_per_second=10**6, **facts, **limit)])
    quick = sentence([node("a")], [link("eu", rate_bytes_per_second=10**5, **facts, **limit)])

    assert [button.label for button in slow.buttons] == ["Lift limit for 1 hour", "Show link"]
    assert "bandwidth limit of 976.6 KiB/s slows it down" in slow.detail
    assert [button.label for button in quick.buttons] == ["Show link"]


def test_buttons_of_a_link_on_another_node_act_on_that_node():
    failing = link("eu", waiting=4, lag_seconds=60.0, error="Refused", node="node-2")
    found = sentence([node("a")], [failing])

    assert found.detail.startswith("node-2 reports this")
    assert (found.buttons[0].label, found.buttons[0].node) == ("Try now", "node-2")
    assert [button.node for button in failing.buttons] == ["node-2", "node-2"]
