"""What happened to a key, step by step: writes, checks of rules, sends, failures, next attempts."""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime
from typing import Any

from replication.core.events import EventKind
from replication.regions.core.trace import Leg, LegState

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
    """One thing that happened, or that comes next.

    Attributes:
        at: When; None for the current state.
        tone: `ok`, `warn`, `bad`, `info` or `off`.
        what: Its headline.
        detail: More about it; "" for nothing.
        rule: The rule that it is about; "" for none.
        node: The node whose log has the event.
        delivery: What can be retried or skipped on that node; 0 for nothing.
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
        for told in event["destinations"]:
            Leg.from_json(told)
            str(told["kind"] + told["destination"])
        return bool(event["node"] and event["kind"] and int(event["actor"]) and event["written_in"])
    except (ValueError, TypeError, KeyError, AttributeError):
        return False


def steps(events: Sequence[Json], rules: Sequence[Json], newest: tuple[int, int]) -> list[Step]:
    """Return what happened, the oldest first.

    Args:
        events: The changes of the key in the logs of all nodes, the oldest first.
        rules: What each rule of the bucket does with the newest version.
        newest: Actor and number of the newest version; its rules and destinations are shown.
    """
    found: list[Step] = []
    told: set[tuple[int, int]] = set()
    for event in events:
        dot = (int(event["actor"]), int(event["seq"]))
        if dot not in told:
            told.add(dot)
            found.append(_change(event))
            if dot == newest:
                found += map(_check, rules)
        if dot == newest:
            found += _sends(event)
        else:
            found += (step for step in _sends(event) if step.tone in ("bad", "warn"))
    if found and all(step.tone not in ("bad", "info") for step in found):
        found.append(Step(tone="off", what="Nothing is waiting, and nothing failed"))
    return found


def _change(event: Json) -> Step:
    return Step(
        at=datetime.fromisoformat(event["written_at"]),
        what=f"{KINDS.get(str(event['kind']), 'Changed')} in {event['written_in']}",
        detail=f"{_request(event)}it is in the log of {event['node']}",
        node=str(event["node"]),
    )


def _request(event: Json) -> str:
    # Nodes of earlier releases send no request id.
    return f"by request {event['request_id']}; " if event.get("request_id") else ""


def _check(rule: Json) -> Step:
    if not rule["is_chosen"]:
        what = f"does not send it to {rule['region']}"
        return Step(tone="off", what=what, detail=str(rule["reason"]), rule=str(rule["rule"]))
    tone = "warn" if rule["reason"] else "ok"
    what = f"sends it to {rule['region']}"
    return Step(tone=tone, what=what, detail=str(rule["reason"]), rule=str(rule["rule"]))


def _sends(event: Json) -> Iterator[Step]:
    for told in event["destinations"]:
        leg, name, node = Leg.from_json(told), str(told["destination"]), str(event["node"])
        if leg.state is LegState.DELIVERED:
            yield Step(what=f"Delivered to {name}", node=node)
        elif leg.state is LegState.SKIPPED:
            yield Step(tone="off", what=f"Given up for {name}", detail=leg.words, node=node)
        elif leg.state is not LegState.NOT_MEANT:
            yield from _unfinished(leg, name, node)


def _unfinished(leg: Leg, name: str, node: str) -> Iterator[Step]:
    if leg.attempts or leg.state is LegState.PARKED:
        times = f"{leg.attempts} times" if leg.attempts > 1 else "once"
        what = f"Sending to {name} failed {times}" if leg.attempts else f"{name} did not accept it"
        yield Step(at=_moment(leg.since_ms), tone="bad", what=what, detail=leg.words, node=node)
    if leg.state is LegState.PARKED:
        yield Step(
            tone="bad",
            what=f"Waits for you before it is sent to {name} again",
            node=node,
            delivery=leg.delivery,
        )
    elif leg.next_attempt_ms:
        what = f"Retrying for {name}"
        at, detail = _moment(leg.next_attempt_ms), "" if leg.attempts else leg.words
        yield Step(at=at, tone="info", what=what, detail=detail, node=node, delivery=leg.delivery)
    else:
        detail = "" if leg.attempts else leg.words
        yield Step(tone="info", what=f"Waits to be sent to {name}", detail=detail, node=node)


def _moment(since_1970_ms: int) -> datetime | None:
    return datetime.fromtimestamp(since_1970_ms / 1000, UTC) if since_1970_ms else None
