"""Figures of replication: what was delivered, what waits, and how old it is.

The log has no gaps above a lane's cursor, so two positions tell how much waits. Only the bytes have
to be summed up, each event once, however many lanes wait for it.
"""

import math
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from datetime import datetime
from functools import cache
from itertools import groupby
from typing import Any

from django.db.models import Count, Max, Min, OuterRef, Q, Subquery, Sum

from replication.core.rules import Rule, by_rank
from replication.log import unsent
from replication.log.core.applied import AppliedRanges
from replication.log.unsent import Unsent
from replication.models import (
    AppliedActor,
    BucketReplicationConfig,
    CopyJob,
    CopyKind,
    Delivery,
    DeliveryState,
    DestinationKind,
    JobState,
    Lane,
    ReplicationEventRecord,
)
from rs3gw.common import clock, database
from rs3gw.common.prepared_query import prepared
from rs3gw.storage.models import ClockShard, ConflictCount

_applied_numbers = prepared(AppliedActor.objects.values_list("actor", "frontier"))
_own_numbers = prepared(ClockShard.objects.values_list("actor", "seq"))
# The cursors of a shard divide the waiting events into pieces, which are summed up separately.
_PIECES = (
    "WITH ends AS (SELECT DISTINCT shard, cursor FROM replication_lane), "
    "pieces AS (SELECT shard, cursor, "
    "LEAD(cursor) OVER (PARTITION BY shard ORDER BY cursor) AS up_to FROM ends) "
    "SELECT p.shard, p.cursor, (SELECT COALESCE(SUM(e.body_size_bytes), 0) "
    "FROM replication_replicationeventrecord e WHERE e.shard = p.shard AND e.position > p.cursor "
    "AND e.position <= COALESCE(p.up_to, 9223372036854775807)) "
    "FROM pieces p ORDER BY p.shard, p.cursor DESC"
)
RATE_VALID_SECONDS = 10.0
# Events that were left to a stream and not sent yet; they count like those behind the cursor.
IS_CARRIED = Q(state=DeliveryState.RETRY, attempts=0) & ~Q(stream="")
_NOTHING_BESIDE: dict[str, Any] = {
    "parked": 0,
    "retrying": 0,
    "oldest": None,
    "carried": 0,
    "carried_oldest": None,
}


@dataclass(frozen=True, slots=True)
class LagSummary:
    """Ages over all lanes, in seconds; 0 if nothing waits."""

    average_seconds: float = 0.0
    max_seconds: float = 0.0
    p95_seconds: float = 0.0

    @classmethod
    def of(cls, ages_seconds: Sequence[float]) -> "LagSummary":
        """Return the summary of these ages; p95 by the nearest-rank method."""
        if not ages_seconds:
            return cls()
        ordered = sorted(ages_seconds)
        rank = math.ceil(0.95 * len(ordered))
        return cls(sum(ordered) / len(ordered), ordered[-1], ordered[rank - 1])


@dataclass(frozen=True, slots=True)
class Behind:
    """Events behind a lane's cursor: how many, and the date of the oldest."""

    shard: int
    cursor: int
    events: int = 0
    oldest_at: datetime | None = None


def behind_cursors() -> dict[int, Behind]:
    """Return the events behind the cursor of each lane, by its id."""
    shard_log = ReplicationEventRecord.objects.filter(shard=OuterRef("shard"))
    behind = shard_log.filter(position__gt=OuterRef("cursor")).order_by("position")
    found = Lane.objects.annotate(
        first=Subquery(behind.values("position")[:1]),
        last=Subquery(shard_log.order_by("-position").values("position")[:1]),
        oldest_at=Subquery(behind.values("created_at")[:1]),
    ).values_list("pk", "shard", "cursor", "first", "last", "oldest_at")
    return {
        pk: Behind(shard, cursor, 0 if first is None else last - first + 1, oldest_at)
        for pk, shard, cursor, first, last, oldest_at in found
    }


def events_to_read(lanes: Iterable[Behind]) -> int:
    """Return how many events `bytes_behind_cursors` would read."""
    most: dict[int, int] = {}
    for lane in lanes:
        most[lane.shard] = max(lane.events, most.get(lane.shard, 0))
    return sum(most.values())


def bytes_behind_cursors() -> dict[tuple[int, int], int]:
    """Return the size of all bodies behind each cursor, by shard and cursor."""
    found: dict[tuple[int, int], int] = {}
    for shard, pieces in groupby(database.fetch_all(_PIECES, ()), key=lambda piece: piece[0]):
        total_bytes = 0
        for _, cursor, size_bytes in pieces:
            total_bytes += int(size_bytes)
            found[shard, cursor] = total_bytes
    return found


def importing_buckets(region: str = "") -> frozenset[str]:
    """Return the buckets that are being imported from another S3 server.

    Args:
        region: Only imports from this one.
    """
    jobs = CopyJob.objects.filter(
        kind=CopyKind.IMPORT, state__in=[JobState.RUNNING, JobState.PAUSED]
    )
    if region:
        jobs = jobs.filter(region=region)
    return frozenset(jobs.values_list("bucket", flat=True))


@dataclass(frozen=True, slots=True, kw_only=True)
class LaneStatus:
    """A lane and what waits for it.

    Attributes:
        pending: Number of events behind the cursor, and of those left to streams.
        lag_seconds: Age of the oldest event that waits or is retried; 0 if there is none.
        parked: Number of events that wait for a person.
        retrying: Number of events that failed and are sent again later.
        waiting_seconds: Age of the oldest pending event; 0 if there is none.
        left_out: Number of events behind the cursor that no rule sends; they are not pending.
        waiting_since: Date of the oldest other event behind the cursor.
    """

    lane: Lane
    pending: int
    pending_bytes: int
    lag_seconds: float
    parked: int
    retrying: int
    waiting_seconds: float = 0.0
    left_out: int = 0
    waiting_since: datetime | None = None


@dataclass(frozen=True, slots=True, kw_only=True)
class ReplicationStats:
    events_replicated: int
    events_pending: int
    events_parked: int
    events_retrying: int
    bytes_pending: int
    bandwidth_bytes_per_second: float
    lag: LagSummary


def frontiers() -> dict[int, int]:
    """Return the number up to which each writer's changes were applied here; all of its own."""
    return dict(_applied_numbers() + _own_numbers())


def applied() -> dict[int, AppliedRanges]:
    """Return the changes of each writer that were applied here, including those behind a gap."""
    found = {
        actor: AppliedRanges.from_json({"frontier": frontier, "islands": islands})
        for actor, frontier, islands in AppliedActor.objects.values_list(
            "actor", "frontier", "islands"
        )
    }
    found |= {actor: AppliedRanges(seq) for actor, seq in _own_numbers()}
    return {actor: ranges for actor, ranges in found.items() if ranges != AppliedRanges()}


def rules_of(bucket_name: str) -> list[Rule]:
    """Return the rules of a bucket in the order of their priority, disabled ones too."""
    found = BucketReplicationConfig.objects.filter(bucket=bucket_name).select_related("region")
    return by_rank(row.to_rule() for row in found)


def regions_by_bucket() -> dict[str, list[str]]:
    """Return the regions that enabled rules send each bucket to."""
    found: dict[str, list[str]] = {}
    enabled = BucketReplicationConfig.objects.filter(is_enabled=True)
    for bucket, region in enabled.order_by("region__name").values_list("bucket", "region__name"):
        if region not in found.setdefault(bucket, []):
            found[bucket].append(region)
    return found


def rule_ids(bucket_name: str) -> dict[str, int]:
    found = BucketReplicationConfig.objects.filter(bucket=bucket_name)
    return dict(found.values_list("name", "pk"))


def highest_applied() -> dict[int, int]:
    """Return each writer's highest change that was applied here, even behind a gap."""
    found = {
        actor: max([frontier, *(high for _, high in islands)])
        for actor, frontier, islands in AppliedActor.objects.values_list(
            "actor", "frontier", "islands"
        )
    }
    found.update(dict(ClockShard.objects.values_list("actor", "seq")))
    return found


def lanes_overview(
    *, events_read_max: int | None = None, counts_all: bool = False
) -> list[LaneStatus]:
    """Return every lane with what waits for it.

    Args:
        events_read_max: If more events wait, return the bytes measured within the last minute
            instead of reading them all. None always reads them.
        counts_all: Whether events that no rule sends count too: the log has to keep them.
    """
    lanes = list(Lane.objects.all())
    behind = behind_cursors()
    aside, dates = _aside()
    events = events_to_read(behind.values()) + sum(row["carried"] for row in aside.values())
    is_measured = events_read_max is None or events <= events_read_max
    sizes = bytes_behind_cursors() if is_measured and events else {}
    carried_bytes = _carried_bytes() if is_measured and events else {}
    now, counter = clock.utcnow(), cache(unsent.Counter)
    found = []
    for lane in lanes:
        lacks = behind.get(lane.pk, Behind(lane.shard, lane.cursor))
        row = aside.get(lane.pk, _NOTHING_BESIDE)
        waits = Unsent(lacks.events, sizes.get((lacks.shard, lacks.cursor), 0), lacks.oldest_at)
        if lacks.events and lane.destination_kind == DestinationKind.REGION and not counts_all:
            if is_measured:
                waits = sum(counter().by_rule(lane).values(), Unsent())
            elif lane.left_out or lane.waiting_since:
                waits = Unsent(max(0, lacks.events - lane.left_out), 0, lane.waiting_since)
        size_bytes = lane.waiting_bytes
        if is_measured:
            size_bytes = waits.size_bytes + carried_bytes.get(lane.pk, 0)
        pending = [waits.since, dates.get(row["carried_oldest"])]
        found.append(
            LaneStatus(
                lane=lane,
                left_out=lacks.events - waits.changes,
                waiting_since=waits.since,
                pending=waits.changes + row["carried"],
                pending_bytes=size_bytes,
                lag_seconds=_age_seconds([*pending, dates.get(row["oldest"])], now),
                parked=row["parked"],
                retrying=row["retrying"],
                waiting_seconds=_age_seconds(pending, now),
            )
        )
    return found


def _age_seconds(dates: Iterable[datetime | None], now: datetime) -> float:
    oldest = min((date for date in dates if date is not None), default=now)
    return max(0.0, (now - oldest).total_seconds())


def _aside() -> tuple[dict[int, dict[str, Any]], dict[int, datetime]]:
    """Return the retries and parked events of each lane, and the dates of the events named there.

    Later events have greater ids, so the oldest one is found without reading any.
    """
    found: dict[int, dict[str, Any]] = {
        row["lane_id"]: dict(row)
        for row in Delivery.objects.filter(state__in=[DeliveryState.RETRY, DeliveryState.PARKED])
        .values("lane_id")
        .annotate(
            parked=Count("pk", filter=Q(state=DeliveryState.PARKED)),
            retrying=Count("pk", filter=Q(state=DeliveryState.RETRY) & ~IS_CARRIED),
            oldest=Min("event_id"),
            carried=Count("pk", filter=IS_CARRIED),
            carried_oldest=Min("event_id", filter=IS_CARRIED),
        )
    }
    ids = {row[name] for row in found.values() for name in ("oldest", "carried_oldest")} - {None}
    events = ReplicationEventRecord.objects.filter(pk__in=ids)
    return found, dict(events.values_list("pk", "created_at"))


def _carried_bytes() -> dict[int, int]:
    carried = Delivery.objects.filter(IS_CARRIED).values("lane_id")
    return dict(carried.annotate(size=Sum("event__body_size_bytes")).values_list("lane_id", "size"))


def replication_stats() -> ReplicationStats:
    return summarise(lanes_overview())


def summarise(statuses: list[LaneStatus]) -> ReplicationStats:
    return ReplicationStats(
        events_replicated=sum(status.lane.events_delivered for status in statuses),
        events_pending=sum(status.pending + status.retrying for status in statuses),
        events_parked=sum(status.parked for status in statuses),
        events_retrying=sum(status.retrying for status in statuses),
        bytes_pending=sum(status.pending_bytes for status in statuses),
        bandwidth_bytes_per_second=sum(_current_rate(status.lane) for status in statuses),
        lag=LagSummary.of([status.lag_seconds for status in statuses]),
    )


def _current_rate(lane: Lane) -> float:
    if lane.last_success_at is None:
        return 0.0
    age_seconds = (clock.utcnow() - lane.last_success_at).total_seconds()
    return lane.rate_bytes_per_second if age_seconds < RATE_VALID_SECONDS else 0.0


def conflict_counts() -> dict[str, tuple[int, int, int]]:
    """Return how many conflicts were detected and resolved here, and errors, by strategy."""
    found = ConflictCount.objects.values_list("strategy", "detected", "resolved", "errors")
    return {
        strategy: (detected, resolved, errors) for strategy, detected, resolved, errors in found
    }


def bandwidth_peak() -> float:
    return float(Lane.objects.aggregate(peak=Max("peak_bytes_per_second"))["peak"] or 0.0)


def delivered_bytes() -> int:
    return int(Lane.objects.aggregate(total=Sum("bytes_delivered"))["total"] or 0)
