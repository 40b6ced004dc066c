"""Combines the responses of nodes and regions about where a key is."""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime
from enum import StrEnum
from typing import Any

from replication.core.failure_causes import explain
from rs3gw.common.hlc import physical_ms
from rs3gw.common.units import format_duration

DELETE_HELD = "the delete waits for a decision there, under Held deletes"


class ServedKind(StrEnum):
    OBJECT = "object"
    DELETE_MARKER = "delete_marker"
    DELETED = "deleted"


@dataclass(frozen=True, slots=True, kw_only=True)
class ServedVersion:
    """The version of a key that a node or region serves, or the delete that it has seen.

    `etag` has no quotes, and differs between regions if a rule transforms the object.
    """

    actor: int
    seq: int
    hlc: int
    version_id: str
    kind: ServedKind
    etag: str = ""
    size_bytes: int = 0

    @property
    def dot(self) -> tuple[int, int]:
        return self.actor, self.seq

    @property
    def written_at(self) -> datetime:
        """Return when it was written, by the writer's clock."""
        return datetime.fromtimestamp(physical_ms(self.hlc) / 1000, UTC)

    def order_key(self) -> tuple[int, int, int]:
        """Return the total order of versions."""
        return self.hlc, self.actor, self.seq


@dataclass(frozen=True, slots=True, kw_only=True)
class KeyReport:
    """The response of a node or region about the key.

    Attributes:
        problem: Why there is no answer; "" if there is one.
        can_answer: False for an S3 endpoint.
        holds_deletes: Whether deletes from here wait for a decision in its bucket.
        pending: Why the version, with its tags and transforms, does not count as arrived there.
    """

    name: str
    served: ServedVersion | None = None
    problem: str = ""
    can_answer: bool = True
    holds_deletes: bool = False
    pending: str = ""


class DeliveryPhase(StrEnum):
    """The delivery state of a change for one destination."""

    DELIVERED = "delivered"
    WAITING = "waiting"
    RETRY = "retry"
    PARKED = "parked"
    SKIPPED = "skipped"
    NOT_MEANT = "not_meant"


@dataclass(frozen=True, slots=True, kw_only=True)
class DeliveryStatus:
    """The delivery of a change to one destination.

    Attributes:
        attempts: Failed attempts.
        reason: Why it has not arrived.
        cause: One of `replication.core.failure_causes.Cause`; "" if nothing failed.
        next_attempt_ms: In ms since 1970; 0 for now or never.
        since_ms: When it first failed; 0 if it has not.
        delivery: The id of its row on the sending node, to retry or skip it; 0 for none.
    """

    state: DeliveryPhase
    attempts: int = 0
    reason: str = ""
    cause: str = ""
    next_attempt_ms: int = 0
    since_ms: int = 0
    delivery: int = 0

    @property
    def next_attempt_at(self) -> datetime | None:
        return _ms_to_datetime(self.next_attempt_ms)

    @property
    def failed_at(self) -> datetime | None:
        return _ms_to_datetime(self.since_ms)

    @property
    def explanation(self) -> str:
        """Return why the change has not arrived yet."""
        return explain(self.cause, self.reason).strip().rstrip(".")

    def to_json(self) -> dict[str, Any]:
        return {
            "state": self.state.value,
            "attempts": self.attempts,
            "reason": self.reason,
            "cause": self.cause,
            "next_attempt_at": self.next_attempt_at.isoformat() if self.next_attempt_at else None,
            "failed_at": self.failed_at.isoformat() if self.failed_at else None,
            "delivery": self.delivery or None,
        }

    @classmethod
    def from_json(cls, value: Mapping[str, Any]) -> DeliveryStatus:
        """Parse `to_json`; raises `ValueError`, `TypeError` or `KeyError`."""
        return cls(
            state=DeliveryPhase(value["state"]),
            attempts=int(value["attempts"]),
            reason=str(value["reason"]),
            cause=str(value["cause"]),
            next_attempt_ms=_iso_to_ms(value["next_attempt_at"]),
            since_ms=_iso_to_ms(value["failed_at"]),
            delivery=int(value["delivery"] or 0),
        )


def _ms_to_datetime(since_1970_ms: int) -> datetime | None:
    return datetime.fromtimestamp(since_1970_ms / 1000, UTC) if since_1970_ms else None


def _iso_to_ms(text: str | None) -> int:
    return int(datetime.fromisoformat(text).timestamp() * 1000) if text else 0


def newest_version(answers: Iterable[KeyReport]) -> ServedVersion | None:
    """Return the newest version that any of these places serves."""
    versions = [answer.served for answer in answers if answer.served is not None]
    return max(versions, key=ServedVersion.order_key, default=None)


def describe_locations(
    members: Sequence[KeyReport],
    regions: Sequence[KeyReport],
    *,
    known: Sequence[ServedVersion],
    legs: Mapping[str, DeliveryStatus],
    now_ms: int,
) -> str:
    """Return in one or a few plain sentences where a key is, and what is missing where.

    Args:
        regions: The answers of the remote regions that the key goes to.
        known: The versions that this region still holds, the newest first.
        legs: How far the newest version is on its way, by region.
    """
    latest = newest_version(members)
    sentences = [_describe_members(members, latest)]
    sentences += [
        _describe_region(answer, latest, known, legs.get(answer.name), now_ms) for answer in regions
    ]
    if latest is not None and not regions:
        sentences.append("No rule sends it to another region.")
    return " ".join(sentences)


def _describe_members(members: Sequence[KeyReport], latest: ServedVersion | None) -> str:
    silent = [answer.name for answer in members if answer.problem]
    rest = (
        f" {', '.join(silent)} {_singular_or_plural(silent, 'does', 'do')} not answer."
        if silent
        else ""
    )
    if latest is None:
        return f"No node of this region has it.{rest}"
    having = [a for a in members if a.served is not None and a.served.dot == latest.dot]
    is_there = latest.kind is ServedKind.OBJECT
    count = f"{len(having)} of {len(members)} {_singular_or_plural(members, 'node', 'nodes')}"
    behind = [a.name for a in members if a not in having and not a.problem]
    if behind:
        verb = _singular_or_plural(behind, "has", "have")
        rest = f" {', '.join(behind)} {verb} not received it yet.{rest}"
    return f"{'On' if is_there else 'Deleted on'} {count}.{rest}"


def _singular_or_plural(things: Sequence[object], one: str, many: str) -> str:
    return one if len(things) == 1 else many


def _describe_region(
    answer: KeyReport,
    latest: ServedVersion | None,
    known: Sequence[ServedVersion],
    leg: DeliveryStatus | None,
    now_ms: int,
) -> str:
    served = answer.served
    if served is not None and (latest is None or served.dot == latest.dot):
        return _describe_same(answer, served, latest)
    if latest is None:
        return (
            f"{answer.name} {_no_response_text(answer) if answer.problem else 'does not have it'}."
        )
    if answer.problem:
        state = _no_response_text(answer)
        if leg is not None and leg.state is DeliveryPhase.DELIVERED and not answer.pending:
            return f"{answer.name} {state}; the newest version was delivered there."
    elif served is None:
        state = "does not have it"
    elif served.order_key() > latest.order_key():
        if served.kind is not ServedKind.OBJECT:
            return f"It has since been deleted in {answer.name}."
        return f"{answer.name} has a newer version, which was written elsewhere."
    else:
        before = [other.dot for other in known if other.order_key() < latest.order_key()][:1]
        state = f"has {'the version before this one' if served.dot in before else 'an older one'}"
    if is_delete_held(latest, served, leg, holds_deletes=answer.holds_deletes):
        return f"{answer.name} still has it; {DELETE_HELD}."
    if answer.pending and not is_in_log(leg):
        return f"{answer.name} {state}; {answer.pending}."
    return f"{answer.name} {state}; {_missing_reason(leg, latest, now_ms)}."


def _describe_same(answer: KeyReport, served: ServedVersion, latest: ServedVersion | None) -> str:
    if is_removed_copy(served, latest):
        return f"{answer.name} does not have it; {answer.pending or 'a rule has removed its copy'}."
    if served.kind is not ServedKind.OBJECT:
        return f"It is deleted in {answer.name} too."
    doubt = answer.pending and f", but perhaps not in its present form: {answer.pending}"
    return f"{answer.name} has it{doubt}."


def is_removed_copy(served: ServedVersion | None, latest: ServedVersion | None) -> bool:
    """Return whether a rule has removed an object's copy, which keeps the object's dot."""
    if served is None or latest is None or served.dot != latest.dot:
        return False
    return latest.kind is ServedKind.OBJECT and served.kind is not ServedKind.OBJECT


def is_in_log(leg: DeliveryStatus | None) -> bool:
    """Return whether a lane still has a change, and so knows best why it has not arrived."""
    return leg is not None and leg.state not in (DeliveryPhase.DELIVERED, DeliveryPhase.NOT_MEANT)


def is_delete_held(
    latest: ServedVersion,
    served: ServedVersion | None,
    leg: DeliveryStatus | None,
    *,
    holds_deletes: bool,
) -> bool:
    """Return whether a region that serves an older version has got its delete, and holds it."""
    is_sent = leg is None or leg.state is DeliveryPhase.DELIVERED
    return holds_deletes and is_sent and served is not None and latest.kind is not ServedKind.OBJECT


def _no_response_text(answer: KeyReport) -> str:
    return "does not answer" if answer.can_answer else "cannot be asked"


def _missing_reason(leg: DeliveryStatus | None, latest: ServedVersion, now_ms: int) -> str:
    if leg is None or leg.state is DeliveryPhase.NOT_MEANT:
        return "no rule sends the newest version there"
    if leg.state is DeliveryPhase.DELIVERED:
        return (
            "the newest version arrived there, but has not reached every node yet or was deleted "
            "since"
        )
    reason = leg.explanation
    if leg.state is DeliveryPhase.PARKED:
        return f"the newest version needs an operator: {reason}"
    if leg.state is DeliveryPhase.SKIPPED:
        return f"the newest version was given up: {reason}"
    age = format_duration(max(0, now_ms - physical_ms(latest.hlc)) / 1000)
    if leg.next_attempt_ms > now_ms:
        backoff = f"the link is not retried until {leg.next_attempt_at:%H:%M:%S} UTC"
        reason = f"{backoff} ({reason})" if reason else backoff
    return f"the newest version has waited for {age}{': ' if reason else ''}{reason}"
