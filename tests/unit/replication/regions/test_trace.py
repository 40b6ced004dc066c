"""The plain-language verdict on one key, and which rules are reported to send it."""

import pytest

from replication.core.events import EventKind, ReplicationEvent
from replication.core.filters import ReplicationFilter
from replication.core.owed import nothing_known
from replication.core.rules import Rule
from replication.regions.tracing.core.key_locations import (
    DeliveryPhase,
    DeliveryStatus,
    KeyReport,
    ServedKind,
    ServedVersion,
    describe_locations,
)
from replication.regions.tracing.core.trace_summary import explain_rules
from rs3gw.common import hlc

# 2026-12-17 10:30:00 UTC.
NOW_MS = 1_797_503_400_000


def served(seq, kind=ServedKind.OBJECT, *, age_seconds=12):
    stamp = hlc.pack(NOW_MS - age_seconds * 1000, seq)
    return ServedVersion(actor=256, seq=seq, hlc=stamp, version_id=f"v{seq}", kind=kind)


OLDEST, OLD, NEW = served(1, age_seconds=90), served(2, age_seconds=60), served(3)
THREE = [KeyReport(name=f"node-{i}", served=NEW) for i in (1, 2, 3)]
RESTS = DeliveryStatus(
    state=DeliveryPhase.WAITING, reason="No route.", next_attempt_ms=NOW_MS + 65_000
)


def verdict_text(members=THREE, west=None, leg=None, problem=""):
    regions = [KeyReport(name="eu-west-1", served=west, problem=problem)]
    legs = {} if leg is None else {"eu-west-1": leg}
    return describe_locations(members, regions, known=[NEW, OLD, OLDEST], legs=legs, now_ms=NOW_MS)


def test_trace_summary_names_pending_change_and_its_reason():
    assert verdict_text(west=OLD, leg=RESTS) == (
        "On 3 of 3 nodes. eu-west-1 has the version before this one; the newest version has "
        "waited for 12 s: the link is not retried until 10:31:05 UTC (No route)."
    )


@pytest.mark.parametrize(
    ("west", "leg", "said"),
    [
        (NEW, None, "eu-west-1 has it."),
        (
            OLDEST,
            DeliveryStatus(state=DeliveryPhase.WAITING),
            "has an older one; the newest version has waited for 12 s.",
        ),
        (served(4, age_seconds=0), None, "has a newer version, which was written elsewhere."),
        (
            None,
            DeliveryStatus(state=DeliveryPhase.PARKED, reason="clock."),
            "the newest version needs an operator: clock.",
        ),
        (
            None,
            DeliveryStatus(state=DeliveryPhase.SKIPPED, reason="olga: old"),
            "was given up: olga: old.",
        ),
        (
            served(4, ServedKind.DELETED, age_seconds=0),
            None,
            "It has since been deleted in eu-west-1.",
        ),
        (
            None,
            DeliveryStatus(state=DeliveryPhase.DELIVERED),
            "not reached every node yet or was deleted since.",
        ),
        (served(3, ServedKind.DELETED), None, "does not have it; a rule has removed its copy."),
        (None, None, "does not have it; no rule sends the newest version there."),
    ],
)
def test_trace_summary_describes_state_of_each_region(west, leg, said):
    assert verdict_text(west=west, leg=leg).endswith(said)


def test_trace_summary_uses_delivery_state_for_unresponsive_region():
    delivered = DeliveryStatus(state=DeliveryPhase.DELIVERED)
    assert verdict_text(problem="silent", leg=delivered).endswith(
        "eu-west-1 does not answer; the newest version was delivered there."
    )
    stranger = KeyReport(name="minio", problem="of another make", can_answer=False)
    said = describe_locations(THREE, [stranger], known=[NEW], legs={"minio": RESTS}, now_ms=NOW_MS)
    assert "minio cannot be asked; the newest version has waited for 12 s" in said


def test_trace_summary_names_lagging_and_unresponsive_members():
    members = [
        THREE[0],
        KeyReport(name="node-2", served=OLD),
        KeyReport(name="node-3", problem="silent"),
    ]
    said = describe_locations(members, [], known=[NEW], legs={}, now_ms=NOW_MS)
    assert said == (
        "On 1 of 3 nodes. node-2 has not received it yet. node-3 does not answer. "
        "No rule sends it to another region."
    )


def test_trace_summary_reports_deleted_or_missing_key():
    gone = served(4, ServedKind.DELETE_MARKER)
    members = [KeyReport(name="node-1", served=gone)]
    assert (
        verdict_text(members, west=gone)
        == "Deleted on 1 of 1 node. It is deleted in eu-west-1 too."
    )
    nothing = [KeyReport(name="node-1")]
    assert verdict_text(nothing) == "No node of this region has it. eu-west-1 does not have it."


def rule(name, **more):
    return Rule(**{"name": name, "bucket": "photos", "region": "eu-west-1", **more})


def test_trace_explains_why_each_rule_does_not_send_key():
    rules = [
        rule("first", priority=9, is_paused=True),
        rule("second", priority=5),
        rule("elsewhere", region="ap-south-1", filter=ReplicationFilter.prefix("a/")),
        rule("tagged", filter=ReplicationFilter.tags([("k", "v")])),
        rule("off", is_enabled=False),
        rule("other", bucket="docs"),
        rule("late", region="sa-east-1", selects_since_ms=NOW_MS + 61_000),
    ]
    event = ReplicationEvent(
        kind=EventKind.PUT_OBJECT,
        bucket="photos",
        key="a/1",
        origin_region="us-east-1",
        created_at_ms=NOW_MS,
    )
    found = explain_rules(rules, event, own_region="us-east-1", hidden_by=nothing_known)
    assert {one.rule for one in found if one.is_chosen} == {"first", "elsewhere", "late"}
    reasons = {one.rule: one.reason for one in found}
    assert reasons == {
        "first": "it is paused, so its changes wait",
        "second": "the rule first takes precedence",
        "elsewhere": "",
        "tagged": "the tag k is not 'v'",
        "off": "the rule is off",
        "other": "it applies to the bucket docs",
        "late": "",
    }
