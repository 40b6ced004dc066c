"""The timeline of a key: writes, checks of rules, deliveries, failures and next attempts."""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime
from typing import Any

from replication.core.events import EventKind
from replication.regions.tracing.core.key_locations import DeliveryPhase, DeliveryStatus

Json = Mapping[str, Any]
KINDS: Mapping[str, str] = {
    EventKind.PUT_OBJECT: "Written",
    EventKind.DELETE_OBJECT: "Deleted",
    EventKind.PUT_DELETE_MARKER: "Deleted, versions kept",
    EventKind.DELETE_OBJECT_VERSION: "Version deleted",
    EventKind.PUT_OBJECT_TAGGING: "Tags changed",
    EventKind.PUT_OBJECT_ACL: "Access list changed",
    EventKind.PUT_OBJECT_RETENTION: "Retention changed",
    EventKind.PUT_OBJECT_LEGAL_HOLD: "Legal hold changed",
    EventKind.PUT_OBJECT_TIER: "Storage class changed",
    EventKind.PUT_OBJECT_KEPT: "Kept after a delete in another region",
    EventKind.CREATE_BUCKET: "Bucket created",
    EventKind.DELETE_BUCKET: "Bucket deleted",
    EventKind.PUT_BUCKET_POLICY: "Bucket policy set",
    EventKind.DELETE_BUCKET_POLICY: "Bucket policy removed",
    EventKind.PUT_BUCKET_TAGGING: "Bucket tags set",
    EventKind.DELETE_BUCKET_TAGGING: "Bucket tags removed",
    EventKind.PUT_BUCKET_SETTING: "Bucket setting changed",
    EventKind.DELETE_BUCKET_SETTING: "Bucket setting removed",
    EventKind.PUT_REGISTER: "Settings changed",
    EventKind.DELETE_REGISTER: "Settings removed",
}


@dataclass(frozen=True, slots=True, kw_only=True)
class Step:
    """One line of the timeline.

    Attributes:
        at: None for the current state.
        tone: `ok`, `warn`, `bad`, `info` or `off`.
        node: The node whose log has the event.
        delivery: The id of what can be retried or skipped on that node; 0 for nothing.
    """

    at: datetime | None = None
    tone: str = "ok"
    what: str
    detail: str = ""
    rule: str = ""
    node: str = ""
    delivery: int = 0


def is_readable(event: Json) -> bool:
    """Return whether another node's description of an event is well-formed."""
    try:
        datetime.fromisoformat(event["written_at"])
        for destination in event["destinations"]:
            DeliveryStatus.from_json(destination)
            str(destination["kind"] + destination["destination"])
        return bool(event["node"] and event["kind"] and int(event["actor"]) and event["written_in"])
    except ValueError, TypeError, KeyError, AttributeError:
        return False


def build_timeline(
    events: Sequence[Json], rules: Sequence[Json], newest: tuple[int, int]
) -> list[Step]:
    """Return the steps of the timeline, the oldest first.

    Args:
        events: The changes of the key in the logs of all nodes, the oldest first.
        rules: What each rule of the bucket does with the newest version.
        newest: Actor and number of the newest version; its rules and destinations are shown.
    """
    timeline: list[Step] = []
    seen: set[tuple[int, int]] = set()
    for event in events:
        dot = (int(event["actor"]), int(event["seq"]))
        if dot not in seen:
            seen.add(dot)
            timeline.append(_write_step(event))
            if dot == newest:
                timeline += map(_rule_step, rules)
        if dot == newest:
            timeline += _delivery_steps(event)
        else:
            timeline += (step for step in _delivery_steps(event) if step.tone in ("bad", "warn"))
    if timeline and all(step.tone not in ("bad", "info") for step in timeline):
        timeline.append(Step(tone="off", what="Nothing is waiting, and nothing failed"))
    return timeline


def _write_step(event: Json) -> Step:
    request = f"by request {event['request_id']}; " if event.get("request_id") else ""
    return Step(
        at=datetime.fromisoformat(event["written_at"]),
        what=f"{KINDS.get(str(event['kind']), 'Changed')} in {event['written_in']}",
        detail=f"{request}it is in the log of {event['node']}",
        node=str(event["node"]),
    )


def _rule_step(rule: Json) -> Step:
    tone, verb = "off", "does not send"
    if rule["is_chosen"]:
        tone, verb = "warn" if rule["reason"] else "ok", "sends"
    what = f"{verb} it to {rule['region']}"
    return Step(tone=tone, what=what, detail=rule["reason"], rule=rule["rule"])


def _delivery_steps(event: Json) -> Iterator[Step]:
    node = str(event["node"])
    for destination in event["destinations"]:
        leg, name = DeliveryStatus.from_json(destination), str(destination["destination"])
        if leg.state is DeliveryPhase.DELIVERED:
            yield Step(what=f"Delivered to {name}", node=node)
        elif leg.state is DeliveryPhase.SKIPPED:
            yield Step(tone="off", what=f"Given up for {name}", detail=leg.explanation, node=node)
        elif leg.state is not DeliveryPhase.NOT_MEANT:
            yield from _pending_delivery_steps(leg, name, node)


def _pending_delivery_steps(leg: DeliveryStatus, name: str, node: str) -> Iterator[Step]:
    if leg.attempts or leg.state is DeliveryPhase.PARKED:
        times = f"{leg.attempts} times" if leg.attempts > 1 else "once"
        what = f"Sending to {name} failed {times}" if leg.attempts else f"{name} did not accept it"
        yield Step(at=leg.failed_at, tone="bad", what=what, detail=leg.explanation, node=node)
    detail = "" if leg.attempts else leg.explanation
    if leg.state is DeliveryPhase.PARKED:
        what = f"Not sent to {name} again until you retry it"
        yield Step(tone="bad", what=what, node=node, delivery=leg.delivery)
    elif at := leg.next_attempt_at:
        what = f"Retrying for {name}"
        yield Step(at=at, tone="info", what=what, detail=detail, node=node, delivery=leg.delivery)
    else:
        yield Step(tone="info", what=f"Waiting to be sent to {name}", detail=detail, node=node)
