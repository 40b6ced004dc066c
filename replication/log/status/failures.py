"""Problems for operators: undelivered events, failing links and open conflicts.

An event that failed has a row with its cause. If a whole link fails, its events wait in the log,
and the link has the cause.
"""

from collections import defaultdict
from collections.abc import Sequence
from dataclasses import dataclass, replace
from datetime import datetime, timedelta
from typing import Any

from django.db.models import CharField, Count, Min, Q, QuerySet, Sum, Value

from replication.core.failure_causes import (
    PER_BUCKET_CAUSES,
    Advice,
    Cause,
    advice_for,
    explain,
    explain_with_fix,
)
from replication.log.core.circuit_breaker import FATAL
from replication.log.status import member_progress, selectors
from replication.models import (
    Comparison,
    DeleteHold,
    Delivery,
    DeliveryState,
    HoldState,
    JobState,
    Lane,
    LaneState,
    LinkState,
    LinkTraffic,
    PeerLink,
    QuarantinedVersion,
    QuarantineOutcome,
    UpkeepCount,
)
from rs3gw.common import clock
from rs3gw.common.prepared_query import prepared
from rs3gw.storage.models import ConflictRecord, ConflictState

GROUPS_MAX = 200
BUCKETS_MAX = 20
WAITING = "waiting"
_REFUSED = Delivery.objects.filter(state=DeliveryState.PARKED, cause__in=PER_BUCKET_CAUSES)
_refusals = prepared(
    _REFUSED.values_list("lane__destination", "event__bucket", "cause").annotate(Min("reason"))
)
_refused_by_lane = prepared(_REFUSED.values_list("lane_id").annotate(Count("pk")))
_stopped_lanes = prepared(
    Lane.objects.filter(state=LaneState.RESYNC).values_list("destination").annotate(Count("pk"))
)
_blocked_links = prepared(PeerLink.objects.exclude(state=LinkState.CLOSED).exclude(cause=""))
_breaker_states = prepared(PeerLink.objects.values_list("kind", "destination", "traffic", "state"))
_held_counts = prepared(
    DeleteHold.objects.filter(state=HoldState.HELD).values_list("held", flat=True)
)
_last_comparison = prepared(Comparison.objects.filter(state=JobState.DONE, bucket="")[:1])


@dataclass(frozen=True, slots=True, kw_only=True)
class Failure:
    """All events that do not reach one destination for one reason.

    Attributes:
        cause: One of `replication.core.failure_causes`.
        kind: `member` or `region`.
        state: `parked` if they need an operator, `retry` if they are sent again, `waiting` if the
            whole link fails and they wait in the log.
        since: When the first of them failed or was written.
        next_attempt_at: When one is sent next; None if none will be.
        bucket: With `key`, one of the objects; "" if the link fails.
    """

    cause: str
    kind: str
    destination: str
    state: str
    count: int
    since: datetime | None
    next_attempt_at: datetime | None = None
    message: str = ""
    bucket: str = ""
    key: str = ""

    @property
    def advice(self) -> Advice:
        return advice_for(self.cause, self.message)

    @property
    def title(self) -> str:
        return self.advice.title(self.destination)

    @property
    def said(self) -> str:
        """Return the error message if people can use it, else ""."""
        return self.message if self.advice.shows_message else ""

    @property
    def needs_person(self) -> bool:
        return self.state == DeliveryState.PARKED


def failures() -> list[Failure]:
    """Return all failures, those that need an operator first; a constant number of queries."""
    # Events that were left to a stream count with their link.
    retried = Delivery.objects.filter(state=DeliveryState.RETRY).exclude(cause="")
    groups = _count_by_lane(Delivery.objects.filter(state=DeliveryState.PARKED))
    groups += _count_by_lane(retried.exclude(selectors.IS_IN_STREAM))
    ranked = [*_group_by_destination(groups), *_failed_links()]
    ranked.sort(key=lambda f: (not f.needs_person, f.state != WAITING, -f.count))
    return ranked[:GROUPS_MAX]


def parked_failures() -> list[Failure]:
    """Return the parked events by destination and cause, the largest group first."""
    groups = _group_by_destination(
        _count_by_lane(Delivery.objects.filter(state=DeliveryState.PARKED))
    )
    return sorted(groups, key=lambda failure: (-failure.count, failure.destination, failure.cause))


def deliveries(
    *, cause: str, kind: str, destination: str, state: str = "", bucket: str = ""
) -> QuerySet[Delivery]:
    """Return the events that failed for one reason, the newest first.

    The arguments are fields of a `Failure`; without a `state`, parked events and retries count,
    and without a `bucket`, all buckets do.
    """
    states = [state] if state else [DeliveryState.PARKED, DeliveryState.RETRY]
    has_cause = Q(cause=cause)
    if cause == Cause.OTHER:
        # Some rows of 0.1.0 have no cause.
        has_cause |= Q(cause="", state=DeliveryState.PARKED)
    rows = Delivery.objects.filter(
        has_cause, state__in=states, lane__destination_kind=kind, lane__destination=destination
    )
    return (rows.filter(event__bucket=bucket) if bucket else rows).order_by("-pk")


def counts_by_bucket(rows: QuerySet[Delivery]) -> list[tuple[str, int]]:
    """Return the buckets of some failed events with their numbers, the largest first."""
    counted = rows.exclude(event__bucket="").values_list("event__bucket").annotate(n=Count("pk"))
    return list(counted.order_by("-n", "event__bucket")[:BUCKETS_MAX])


def refusal_reasons() -> dict[tuple[str, str, str], str]:
    """Return a message of the events that regions refuse, by region, bucket and cause."""
    return {(region, bucket, cause): reason for region, bucket, cause, reason in _refusals()}


def refused_counts() -> dict[int, int]:
    """Return how many events of each lane are parked for a cause that concerns one bucket."""
    return dict(_refused_by_lane())


def _group_by_destination(groups: Sequence[Any]) -> list[Failure]:
    """Combine the groups of a destination's lanes, each with its first event."""
    lanes = Lane.objects.in_bulk({group["lane_id"] for group in groups})
    merged: dict[tuple[str, ...], list[Any]] = defaultdict(list)
    for group in groups:
        lane = lanes.get(group["lane_id"])
        if lane is not None:
            cause = group["cause"] or Cause.OTHER.value
            key = (lane.destination_kind, lane.destination, group["state"], cause)
            merged[key].append(group)
    ids = {key: min(group["first"] for group in some) for key, some in merged.items()}
    examples = Delivery.objects.select_related("event", "lane").in_bulk(ids.values())
    return [
        replace(
            failure_from_delivery(examples[ids[key]]),
            count=sum(group["count"] for group in some),
            next_attempt_at=min(filter(None, (group["next_at"] for group in some)), default=None),
        )
        for key, some in merged.items()
        if ids[key] in examples
    ]


def _count_by_lane(rows: QuerySet[Delivery]) -> list[Any]:
    """Count deliveries in the order of an index, because there may be millions."""
    return list(
        rows.values("state", "cause", "lane_id")
        .order_by()
        .annotate(count=Count("pk"), first=Min("pk"), next_at=Min("next_attempt_at"))
    )


def failure_from_delivery(row: Delivery) -> Failure:
    return Failure(
        cause=row.cause or Cause.OTHER.value,
        kind=row.lane.destination_kind,
        destination=row.lane.destination,
        state=row.state,
        count=1,
        since=row.created_at,
        next_attempt_at=row.next_attempt_at if row.state == DeliveryState.RETRY else None,
        message=row.reason,
        bucket=row.event.bucket,
        key=row.event.key,
    )


def _failed_links() -> list[Failure]:
    """Return the links that fail while events wait for them."""
    by_link: dict[tuple[str, str], list[selectors.LaneStatus]] = defaultdict(list)
    for status in selectors.lanes_overview():
        by_link[status.lane.destination_kind, status.lane.destination].append(status)
    links = PeerLink.objects.filter(traffic=LinkTraffic.DATA).exclude(state=LinkState.CLOSED)
    broken = {(link.kind, link.destination): link for link in links}
    now = clock.utcnow()
    failed = []
    for (kind, destination), statuses in by_link.items():
        link = broken.get((kind, destination))
        failing = [s.lane for s in statuses if s.lane.attempts and s.lane.last_error]
        count = sum(status.pending for status in statuses)
        if not count or not (link or failing):
            continue
        age_seconds = max(status.waiting_seconds for status in statuses)
        failed.append(
            Failure(
                cause=_link_failure_cause(link),
                kind=kind,
                destination=destination,
                state=WAITING,
                count=count,
                since=now - timedelta(seconds=age_seconds),
                next_attempt_at=_next_attempt_at(failing, link),
                message=link.reason if link else failing[0].last_error,
            )
        )
    return failed


def _link_failure_cause(link: PeerLink | None) -> str:
    """Return why a link fails; "unreachable" while its breaker is still closed."""
    if link is None or link.cause in ("", "ok"):
        return Cause.UNREACHABLE.value
    return link.cause


def _next_attempt_at(lanes: Sequence[Lane], link: PeerLink | None) -> datetime | None:
    times = [lane.next_attempt_at for lane in lanes if lane.next_attempt_at is not None]
    if link is not None and link.probe_at is not None:
        times.append(link.probe_at)
    return min(times, default=None)


@dataclass(frozen=True, slots=True)
class OpenConflicts:
    count: int = 0
    oldest_at: datetime | None = None


def lanes_to_destination(kind: str, destination: str) -> list[Lane]:
    return list(Lane.objects.filter(destination_kind=kind, destination=destination))


def parked_deliveries(*, limit: int, pk: int | None = None) -> list[Delivery]:
    rows = Delivery.objects.filter(state=DeliveryState.PARKED)
    if pk is not None:
        rows = rows.filter(pk=pk)
    return list(rows.select_related("lane", "event").order_by("-pk")[:limit])


def evicted_nodes() -> list[str]:
    return sorted(member_progress.evicted_ids())


def quarantined_count() -> int:
    return QuarantinedVersion.objects.filter(outcome=QuarantineOutcome.OPEN).count()


def _unresolved_conflicts() -> QuerySet[ConflictRecord]:
    return ConflictRecord.objects.filter(state=ConflictState.OPEN)


def set_aside_writes() -> int:
    """Return how many open conflicts hold a change that its client believes to be in effect."""
    return _unresolved_conflicts().exclude(reason="").count()


def open_conflicts() -> OpenConflicts:
    return OpenConflicts(
        **_unresolved_conflicts().aggregate(count=Count("pk"), oldest_at=Min("detected_at"))
    )


def held_deletes() -> int:
    """Return how many deletes from other regions wait for a decision, on all nodes."""
    return sum(_held_counts())


def pending_decision_counts() -> dict[str, int]:
    """Return how many conflicts, held deletes and quarantined objects wait, with one query.

    The keys are model names such as `deletehold`; zeros are left out.
    """
    quarantined = QuarantinedVersion.objects.filter(outcome=QuarantineOutcome.OPEN)
    counted = [
        (_unresolved_conflicts(), Count("pk")),
        (DeleteHold.objects.filter(state=HoldState.HELD), Sum("held")),
        (quarantined, Count("pk")),
    ]
    first, *others = (
        rows.order_by()
        .values(kind=Value(rows.model._meta.model_name, output_field=CharField()))
        .annotate(number=number)
        .values_list("kind", "number")
        for rows, number in counted
    )
    return {kind: int(number or 0) for kind, number in first.union(*others, all=True)}


def divergent_peer() -> str:
    """Return the node whose last comparison with this one left differences, "" for none."""
    last = next(iter(_last_comparison()), None)
    return "" if last is None or last.is_clean else last.peer


def lanes_needing_resync() -> dict[str, int]:
    """Return how many lanes to each region have stopped until a new copy is made."""
    return dict(_stopped_lanes())


def tombstone_retention_reason() -> str:
    return member_progress.region_progress().blocked_because


def purged_row_counts() -> dict[str, int]:
    return dict(UpkeepCount.objects.values_list("name", "removed"))


@dataclass(frozen=True, slots=True)
class BlockedLink:
    """Why nothing is sent to a destination.

    Attributes:
        why: The cause in a few words.
        blocked: The cause with advice if an operator must act; "" if it may resolve itself.
    """

    why: str
    blocked: str


def blocked_links() -> dict[tuple[str, str], BlockedLink]:
    """Return the links over which nothing is sent now, by kind and name of the destination."""
    fatal = {cause.value for cause in FATAL}
    rows = _blocked_links()
    return {
        (row.kind, row.destination): BlockedLink(
            why=explain(row.cause, row.reason),
            blocked=explain_with_fix(row.cause, row.reason) if row.cause in fatal else "",
        )
        for row in rows
    }


def breaker_states() -> dict[tuple[str, str, str], str]:
    rows = _breaker_states()
    return {(kind, name, traffic): state for kind, name, traffic, state in rows}
