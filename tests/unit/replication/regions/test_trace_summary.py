"""The trace headline says why a key is missing somewhere; the steps show its history."""

from dataclasses import replace

import pytest

from replication.regions.tracing.core.key_locations import (
    DeliveryPhase,
    DeliveryStatus,
    ServedKind,
    ServedVersion,
)
from replication.regions.tracing.core.timeline import build_timeline, is_readable
from replication.regions.tracing.core.trace_summary import summarise
from rs3gw.common import json_codec

OLD = ServedVersion(actor=256, seq=1, hlc=1 << 16, version_id="v1", kind=ServedKind.OBJECT)
NEW = ServedVersion(actor=256, seq=2, hlc=2 << 16, version_id="v2", kind=ServedKind.OBJECT)
NEWER = ServedVersion(actor=512, seq=1, hlc=3 << 16, version_id="v3", kind=ServedKind.OBJECT)


def place(name, served=None, problem=""):
    return {"name": name, "problem": problem, "served": json_codec.encode(served)}


def rule(*, is_chosen=True, reason="", bucket="photos"):
    return {
        "rule": "to-west",
        "bucket": bucket,
        "region": "eu-west-1",
        "is_chosen": is_chosen,
        "reason": reason,
    }


def event(leg=None, served=NEW, kind="put_object"):
    legs = [] if leg is None else [{"destination": "eu-west-1", "kind": "region", **leg.to_json()}]
    return {
        "node": "node-1",
        "kind": kind,
        "actor": served.actor,
        "seq": served.seq,
        "written_at": "2026-12-17T10:30:07.214000+00:00",
        "written_in": "us-east-1",
        "destinations": legs,
    }


def story(west=None, leg=None, *, rules=(), members=None, problem=""):
    return summarise(
        {
            "bucket": "photos",
            "members": members or [place("node-1", NEW), place("node-2", NEW)],
            "regions": [place("eu-west-1", west, problem)],
            "rules": [*rules, rule(is_chosen=False, bucket="docs")],
            "events": [event(leg)],
        }
    )


@pytest.mark.parametrize(
    ("west", "leg", "rules", "headline", "tone"),
    [
        (NEW, None, [rule()], "Everywhere it should be: in this region and eu-west-1", "ok"),
        (
            None,
            DeliveryStatus(state=DeliveryPhase.PARKED, cause="config_error", reason="403"),
            [rule()],
            "Not in eu-west-1, because it refuses our key (403)",
            "bad",
        ),
        (
            OLD,
            DeliveryStatus(state=DeliveryPhase.WAITING, reason="the lane is paused"),
            [rule()],
            "Not in eu-west-1 yet: the lane is paused",
            "warn",
        ),
        (
            None,
            DeliveryStatus(state=DeliveryPhase.NOT_MEANT),
            [rule(is_chosen=False, reason="the tag tier is not 'premium'")],
            "Not in eu-west-1, because the rule excludes it: the tag tier is not 'premium'",
            "info",
        ),
        (
            NEWER,
            None,
            [rule()],
            "eu-west-1 has another version, because it was written elsewhere",
            "info",
        ),
        (
            replace(NEWER, kind=ServedKind.DELETED),
            None,
            [rule()],
            "Not in eu-west-1, because it was deleted there",
            "info",
        ),
        (
            None,
            DeliveryStatus(state=DeliveryPhase.SKIPPED, reason="olga: not needed"),
            [rule()],
            "Not in eu-west-1, because it was given up: olga: not needed",
            "warn",
        ),
    ],
)
def test_trace_headline_says_where_key_is_missing_and_why(west, leg, rules, headline, tone):
    found = story(west, leg, rules=rules)
    assert (found.headline, found.tone) == (headline, tone)


def test_trace_summary_flags_lagging_and_unresponsive_nodes():
    members = [place("node-1", NEW), place("node-2", OLD), place("node-3", problem="no answer")]
    found = story(NEW, members=members, rules=[rule()])
    assert found.headline == "On 1 of 3 nodes: node-3 did not answer"
    assert [node.tone for node in found.nodes] == ["ok", "warn", "bad"]


def test_region_that_cannot_be_queried_shows_delivery_state():
    found = story(
        leg=DeliveryStatus(state=DeliveryPhase.DELIVERED),
        problem="it cannot be asked",
        rules=[rule()],
    )
    assert (found.tone, found.regions[0].state) == ("ok", "Delivered")


def test_trace_headline_reports_key_missing_from_all_nodes():
    empty = [place("node-1")]
    assert story(members=empty).headline == "No node of this region has this key"
    assert story(NEW, members=empty).headline.startswith("Only in eu-west-1")


def test_timeline_lists_rule_checks_failures_and_next_attempt():
    failed = DeliveryStatus(
        state=DeliveryPhase.RETRY,
        attempts=3,
        cause="database_busy",
        reason="OperationalError: locked",
        next_attempt_ms=1_797_503_465_000,
        since_ms=1_797_503_400_000,
        delivery=7,
    )
    found = build_timeline([event(served=OLD), event(failed)], [rule()], NEW.dot)
    assert [step.what for step in found] == [
        "Written in us-east-1",
        "Written in us-east-1",
        "sends it to eu-west-1",
        "Sending to eu-west-1 failed 3 times",
        "Retrying for eu-west-1",
    ]
    assert found[3].detail == "the database was busy or full"
    assert found[4].at.isoformat() == "2026-12-17T10:31:05+00:00" and found[4].delivery == 7


def test_event_in_unknown_format_is_unreadable():
    leg = DeliveryStatus(state=DeliveryPhase.WAITING)
    assert is_readable(event(leg))
    assert not is_readable({})
    assert not is_readable({**event(), "written_at": 7})
    assert not is_readable({**event(), "destinations": [{"state": "teleported"}]})
