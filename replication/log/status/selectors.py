"""Reads the state of replication on this node: backlog, lag, applied changes, rules and imports.

Every change is an event in this node's log, which is split into shards. A lane is the queue from
one shard to one destination, and its cursor is the position up to which it has read. An event that
the lane has passed without delivering it has a `Delivery` row: it is retried, is parked for an
operator, or is left to a stream, a side queue for large objects. An event's writer (`actor`)
numbers its events, and a frontier is the number up to which all of them are applied here.

The log has no gaps above a lane's cursor, so two positions tell how many events wait. Only the
bytes have to be summed up, each event once, however many lanes wait for it.
"""

import math
from collections.abc import Collection, Iterable, Sequence
from dataclasses import dataclass
from datetime import datetime
from functools import cache
from itertools import groupby
from typing import Any

from django.db.models import Count, Max, Min, OuterRef, Q, QuerySet, Subquery, Sum

from replication.core import import_gaps
from replication.core.failure_causes import PER_BUCKET_CAUSES
from replication.core.rules import Rule, sort_by_priority
from replication.log import job_owners
from replication.log.core.applied_sequences import AppliedRanges
from replication.log.status import rule_backlog, rule_index
from replication.log.status.rule_backlog import RuleBacklog
from replication.models import (
    AppliedActor,
    BucketReplicationConfig,
    CheckStage,
    CopyJob,
    CopyKind,
    Delivery,
    DeliveryState,
    DestinationKind,
    JobState,
    Lane,
    ReplicationEventRecord,
    ReplicationRegion,
    TakenBucket,
    TakenState,
    TakenVersion,
)
from rs3gw.common import clock, database
from rs3gw.common.prepared_query import prepared, prepared_exists, prepared_for_arguments
from rs3gw.storage.models import ClockShard, ConflictCount

_applied_numbers = prepared(AppliedActor.objects.values_list("actor", "frontier"))
_applied_ranges = prepared(AppliedActor.objects.values_list("actor", "frontier", "islands"))
_own_numbers = prepared(ClockShard.objects.values_list("actor", "seq"))
_lanes = prepared(Lane.objects.all())
_open_imports = prepared(
    CopyJob.objects.filter(kind=CopyKind.IMPORT, state__in=[JobState.RUNNING, JobState.PAUSED])
)
_unchecked_takeovers = TakenBucket.objects.filter(stage=CheckStage.UNCHECKED).values("name")
_checked_imports = CopyJob.objects.filter(kind=CopyKind.IMPORT, options__is_checked=True)
# Selects the imports whose copies are not checked yet. Only the node that runs a check has
# `TakenBucket` rows, and the other nodes read the job's option `is_checked`.
_awaits_check = Q(bucket__in=_unchecked_takeovers) | ~Q(pk__in=_checked_imports.values("pk"))
# The imports whose bucket may still be incomplete. An import from MinIO's drives that is done
# counts until the copies in its bucket are checked.
_unfinished_imports = prepared(
    CopyJob.objects.filter(
        Q(state__in=[JobState.RUNNING, JobState.PAUSED, JobState.CANCELLED])
        | Q(_awaits_check, state=JobState.DONE, region=""),
        kind=CopyKind.IMPORT,
    )
)
_missing_versions = TakenVersion.objects.filter(state=TakenState.MISSING)
_has_missing_versions = prepared_exists(_missing_versions)
has_open_deliveries = prepared_exists(
    Delivery.objects.filter(state__in=[DeliveryState.RETRY, DeliveryState.PARKED])
)
# Sums the bytes between each cursor of a shard and the next higher cursor. Each event is thus read
# once, and `_unread_bytes` adds up the pieces.
_PIECES = (
    "WITH ends AS (SELECT DISTINCT shard, cursor FROM replication_lane), "
    "pieces AS (SELECT shard, cursor, "
    "LEAD(cursor) OVER (PARTITION BY shard ORDER BY cursor) AS up_to FROM ends) "
    "SELECT p.shard, p.cursor, (SELECT COALESCE(SUM(e.body_size_bytes), 0) "
    "FROM replication_replicationeventrecord e WHERE e.shard = p.shard AND e.position > p.cursor "
    "AND e.position <= COALESCE(p.up_to, 9223372036854775807)) "
    "FROM pieces p ORDER BY p.shard, p.cursor DESC"
)
# A lane's stored rate counts as 0 if its last successful send is this many seconds old.
RATE_VALID_SECONDS = 10.0
# Selects the events that were left to a stream and have not been tried yet. They count as waiting,
# like the events that the cursor has not reached.
IS_IN_STREAM = Q(state=DeliveryState.RETRY, attempts=0) & ~Q(stream="")
# The figures of `_open_deliveries` for a lane that has no `Delivery` rows.
_NO_DELIVERIES: dict[str, Any] = {
    "parked": 0,
    "retrying": 0,
    "oldest": None,
    "in_streams": 0,
    "oldest_in_streams": None,
}


@dataclass(frozen=True, slots=True)
class LagSummary:
    """Statistics over the lanes of the age of their oldest waiting event; 0 if nothing waits."""

    average_seconds: float = 0.0
    max_seconds: float = 0.0
    p95_seconds: float = 0.0

    @classmethod
    def of(cls, ages_seconds: Sequence[float]) -> LagSummary:
        """Return the summary of these ages; p95 by the nearest-rank method."""
        if not ages_seconds:
            return cls()
        ordered = sorted(ages_seconds)
        rank = math.ceil(0.95 * len(ordered))
        return cls(sum(ordered) / len(ordered), ordered[-1], ordered[rank - 1])


@dataclass(frozen=True, slots=True)
class _UnreadEvents:
    """Events after a lane's cursor: their number, and the date of the oldest."""

    shard: int
    cursor: int
    events: int = 0
    oldest_at: datetime | None = None


def _unread_by_lane() -> dict[int, _UnreadEvents]:
    """Return the events after the cursor of each lane, by lane id."""
    return {
        pk: _UnreadEvents(shard, cursor, 0 if first is None else last - first + 1, oldest_at)
        for pk, shard, cursor, first, last, oldest_at in _unread_ranges()
    }


@prepared_for_arguments
def _unread_ranges() -> QuerySet[Lane, tuple[Any, ...]]:
    """Query each lane's first and last unread position, and the date of its first unread event."""
    shard_log = ReplicationEventRecord.objects.filter(shard=OuterRef("shard"))
    behind = shard_log.filter(position__gt=OuterRef("cursor")).order_by("position")
    return Lane.objects.annotate(
        first=Subquery(behind.values("position")[:1]),
        last=Subquery(shard_log.order_by("-position").values("position")[:1]),
        oldest_at=Subquery(behind.values("created_at")[:1]),
    ).values_list("pk", "shard", "cursor", "first", "last", "oldest_at")


def _events_to_read(lanes: Iterable[_UnreadEvents]) -> int:
    """Return how many events `_unread_bytes` would read."""
    most: dict[int, int] = {}
    for lane in lanes:
        most[lane.shard] = max(lane.events, most.get(lane.shard, 0))
    return sum(most.values())


def _unread_bytes() -> dict[tuple[int, int], int]:
    """Return the size of all bodies after each cursor, by shard and cursor."""
    sizes: dict[tuple[int, int], int] = {}
    for shard, pieces in groupby(database.fetch_all(_PIECES, ()), key=lambda piece: piece[0]):
        total_bytes = 0
        for _, cursor, size_bytes in pieces:
            total_bytes += int(size_bytes)
            sizes[shard, cursor] = total_bytes
    return sizes


def importing_buckets(region: str = "") -> frozenset[str]:
    """Return the buckets with a running or paused import from the S3 server `region`, or any."""
    jobs = [job for job in _open_imports() if region in ("", job.region)]
    return frozenset(job.bucket for job in jobs if not job_owners.bucket_status(job).is_lost)


def buckets_lacking_imported_objects() -> frozenset[str]:
    """Return the buckets that lack objects which an import has not copied yet.

    Backups and mirrors call this, because a copy of an incomplete bucket is incomplete too. Unlike
    `importing_buckets`, the result leaves out open imports that have copied everything. It includes
    the buckets from MinIO's drives whose import was cancelled or whose copies are not checked yet.
    """
    jobs = [job for job in _unfinished_imports() if not job_owners.bucket_status(job).is_lost]
    unchecked = {job.bucket for job in jobs if job.state == JobState.DONE}
    for bucket in {job.bucket for job in jobs if _is_cancelled_takeover(job)}:
        jobs += _finished_imports_of(bucket)
    return import_gaps.buckets_lacking_objects(map(import_progress, jobs)) | unchecked


def keys_awaiting_import(keys: Collection[tuple[str, str]]) -> set[tuple[str, str]]:
    """Return those of the (bucket name, key) pairs that an import may still copy.

    The tombstones (records of deletes) of these keys must be stored and kept, or the import would
    undo clients' deletes. This includes takeovers, the imports from MinIO's drives: a cancelled
    takeover goes on at the next start, and a finished one fetches its missing versions when a drive
    returns.
    """
    buckets = importing_buckets() | buckets_lacking_imported_objects()
    found = {(bucket, key) for bucket, key in keys if bucket in buckets}
    if _has_missing_versions():
        missing = _missing_versions.filter(
            bucket__in={bucket for bucket, _ in keys}, key__in={key for _, key in keys}
        )
        found |= set(keys).intersection(missing.values_list("bucket", "key"))
    return found


def _is_cancelled_takeover(job: CopyJob) -> bool:
    """Return whether a job is a cancelled import from the drives of a MinIO."""
    return job.state == JobState.CANCELLED and bool(job.options.get("is_from_drives"))


@prepared_for_arguments
def _finished_imports_of(bucket: str) -> QuerySet[CopyJob]:
    return CopyJob.objects.filter(kind=CopyKind.IMPORT, state=JobState.DONE, bucket=bucket)


def import_progress(job: CopyJob) -> import_gaps.ImportProgress:
    return import_gaps.ImportProgress(
        bucket=job.bucket,
        state=job.state,
        phase=job.phase,
        left=job.left,
        is_from_drives=bool(job.options.get("is_from_drives")),
        started_at=job.started_at.timestamp(),
    )


def find_copy_job(name: str) -> CopyJob | None:
    return next(iter(_copy_jobs_named(name)), None)


@prepared_for_arguments
def _copy_jobs_named(name: str) -> QuerySet[CopyJob]:
    return CopyJob.objects.filter(name=name)


def find_region(name: str) -> ReplicationRegion | None:
    return next(iter(_regions_named(name)), None)


@prepared_for_arguments
def _regions_named(name: str) -> QuerySet[ReplicationRegion]:
    return ReplicationRegion.objects.filter(name=name)


@dataclass(frozen=True, slots=True, kw_only=True)
class LaneStatus:
    """A lane and its backlog.

    Attributes:
        pending: The number of events that wait: those after the cursor, and those left to streams.
        lag_seconds: The age of the oldest event that waits or is retried; 0 if there is none.
        parked: The number of events that need an operator.
        retrying: The number of events that failed and will be sent again.
        waiting_seconds: The age of the oldest pending event; 0 if there is none.
        left_out: The number of events after the cursor that no rule sends. They are not pending.
        waiting_since: The date of the oldest event after the cursor that will be sent.
        oldest_stream_bucket: The bucket of the oldest event that was left to a stream, or "".
    """

    lane: Lane
    pending: int = 0
    pending_bytes: int = 0
    lag_seconds: float = 0.0
    parked: int = 0
    retrying: int = 0
    waiting_seconds: float = 0.0
    left_out: int = 0
    waiting_since: datetime | None = None
    oldest_stream_bucket: str = ""


@dataclass(frozen=True, slots=True, kw_only=True)
class ReplicationStats:
    """The totals over a set of lanes."""

    events_replicated: int
    events_pending: int
    events_parked: int
    events_retrying: int
    bytes_pending: int
    bandwidth_bytes_per_second: float
    lag: LagSummary


def frontiers() -> dict[int, int]:
    """Return, for each writer, the number up to which all its changes are applied on this node.

    For this node's own writers, that is the number of their latest change.
    """
    return dict(_applied_numbers() + _own_numbers())


def applied_ranges() -> dict[int, AppliedRanges]:
    """Return, for each writer, all sequence numbers applied here, including those after a gap."""
    by_actor = {
        actor: AppliedRanges(frontier, tuple(map(tuple, islands)))
        for actor, frontier, islands in _applied_ranges()
    }
    by_actor |= {actor: AppliedRanges(seq) for actor, seq in _own_numbers()}
    return {actor: ranges for actor, ranges in by_actor.items() if ranges != AppliedRanges()}


def highest_applied() -> dict[int, int]:
    """Return, for each writer, the highest sequence number applied here, even after a gap."""
    highest = {
        actor: max([frontier, *(high for _, high in islands)])
        for actor, frontier, islands in _applied_ranges()
    }
    return highest | dict(_own_numbers())


def bucket_rules(bucket_name: str) -> list[Rule]:
    """Return the rules of a bucket in the order of their priority, disabled ones too."""
    rows = BucketReplicationConfig.in_effect.filter(bucket=bucket_name).select_related("region")
    return sort_by_priority(row.to_rule() for row in rows)


def regions_by_bucket(names: list[str]) -> dict[str, list[str]]:
    """Return the regions that enabled rules send each of these buckets to."""
    regions: dict[str, list[str]] = {}
    enabled = BucketReplicationConfig.in_effect.filter(is_enabled=True, bucket__in=names)
    for bucket, region in enabled.order_by("region__name").values_list("bucket", "region__name"):
        if region not in regions.setdefault(bucket, []):
            regions[bucket].append(region)
    return regions


def rule_names(bucket_name: str) -> set[str]:
    """Return the names of the rules that are in effect for a bucket."""
    rows = BucketReplicationConfig.in_effect.filter(bucket=bucket_name)
    return set(rows.values_list("name", flat=True))


def lanes_overview(
    *, events_read_max: int | None = None, counts_all: bool = False
) -> list[LaneStatus]:
    """Return the status of every lane of this node, with its backlog and lag.

    Args:
        events_read_max: If more events than this are waiting, their bytes are not summed, and the
            figures stored within the last minute are used. With None they are always summed.
        counts_all: Whether to count also the events that no rule sends. The log must keep those
            too until the lane has passed them.
    """
    lanes = _lanes()
    behind = _unread_by_lane()
    deliveries, dates = _open_deliveries() if has_open_deliveries() else ({}, {})
    in_streams = sum(row["in_streams"] for row in deliveries.values())
    events = _events_to_read(behind.values()) + in_streams
    is_measured = events_read_max is None or events <= events_read_max
    sizes = _unread_bytes() if is_measured and events else {}
    stream_bytes = _bytes_in_streams() if is_measured and in_streams else {}
    now, counter = clock.utcnow(), cache(rule_backlog.BacklogCounter)
    statuses = []
    for lane in lanes:
        unread = behind.get(lane.pk, _UnreadEvents(lane.shard, lane.cursor))
        row = deliveries.get(lane.pk, _NO_DELIVERIES)
        unread_bytes = sizes.get((unread.shard, unread.cursor), 0)
        waiting = RuleBacklog(unread.events, unread_bytes, unread.oldest_at)
        if unread.events and lane.destination_kind == DestinationKind.REGION and not counts_all:
            if is_measured:
                waiting = sum(counter().by_rule(lane).values(), RuleBacklog())
            elif lane.left_out or lane.waiting_since:
                waiting = RuleBacklog(max(0, unread.events - lane.left_out), 0, lane.waiting_since)
        size_bytes = lane.waiting_bytes
        if is_measured:
            size_bytes = waiting.size_bytes + stream_bytes.get(lane.pk, 0)
        in_stream = dates.get(row["oldest_in_streams"])
        pending = [waiting.since, _waiting_since(lane, in_stream)]
        statuses.append(
            LaneStatus(
                lane=lane,
                left_out=unread.events - waiting.changes,
                waiting_since=waiting.since,
                oldest_stream_bucket=in_stream[0] if in_stream else "",
                pending=waiting.changes + row["in_streams"],
                pending_bytes=size_bytes,
                lag_seconds=_age_seconds(
                    [*pending, _waiting_since(lane, dates.get(row["oldest"]))], now
                ),
                parked=row["parked"],
                retrying=row["retrying"],
                waiting_seconds=_age_seconds(pending, now),
            )
        )
    return statuses


def _waiting_since(lane: Lane, event: tuple[str, datetime] | None) -> datetime | None:
    """Return since when an event, given as (bucket, date), has been waiting; None for no event.

    An event that is older than the new rule that sends it has been waiting only since that rule.
    """
    if event is None:
        return None
    bucket, created_at = event
    if lane.destination_kind != DestinationKind.REGION:
        return created_at
    rules = rule_index.rules_to_region(lane.destination).by_bucket.get(bucket, ())
    began_ms = min(
        (rule.selects_since_ms if rule.revision == 1 else 0 for rule in rules), default=0
    )
    return max(created_at, clock.from_ms(began_ms))


def _age_seconds(dates: Iterable[datetime | None], now: datetime) -> float:
    """Return the age of the oldest of the dates, ignoring None; 0 if there is no date."""
    oldest = min((date for date in dates if date is not None), default=now)
    return max(0.0, (now - oldest).total_seconds())


def _open_deliveries() -> tuple[dict[int, dict[str, Any]], dict[int, tuple[str, datetime]]]:
    """Return the figures of each lane's undelivered events, and details of the oldest events.

    Later events have greater IDs, so the oldest event is found without reading any of them.

    Returns:
        A dictionary like `_NO_DELIVERIES` by lane ID, in which `oldest` and `oldest_in_streams`
        are event IDs; and the bucket and the date of those events, by event ID.
    """
    by_lane: dict[int, dict[str, Any]] = {
        row["lane_id"]: dict(row)
        for row in Delivery.objects.filter(state__in=[DeliveryState.RETRY, DeliveryState.PARKED])
        .values("lane_id")
        .annotate(
            parked=Count("pk", filter=Q(state=DeliveryState.PARKED)),
            retrying=Count("pk", filter=Q(state=DeliveryState.RETRY) & ~IS_IN_STREAM),
            # A refused bucket has its own lag, which says nothing about the link.
            oldest=Min("event_id", filter=~Q(cause__in=PER_BUCKET_CAUSES)),
            in_streams=Count("pk", filter=IS_IN_STREAM),
            oldest_in_streams=Min("event_id", filter=IS_IN_STREAM),
        )
    }
    ids = {row[name] for row in by_lane.values() for name in ("oldest", "oldest_in_streams")}
    events = ReplicationEventRecord.objects.filter(pk__in=ids - {None})
    rows = events.values_list("pk", "bucket", "created_at")
    return by_lane, {pk: (bucket, created_at) for pk, bucket, created_at in rows}


def _bytes_in_streams() -> dict[int, int]:
    """Return the size of the objects that wait in streams, by lane ID."""
    rows = Delivery.objects.filter(IS_IN_STREAM).values("lane_id")
    return dict(rows.annotate(size=Sum("event__body_size_bytes")).values_list("lane_id", "size"))


def replication_stats() -> ReplicationStats:
    """Return the totals over all lanes of this node."""
    return summarise_lanes(lanes_overview())


def summarise_lanes(statuses: list[LaneStatus]) -> ReplicationStats:
    """Return the totals over the given lanes. Events that are retried count as pending too."""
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
    """Return a lane's bytes per second, or 0 if the lane has not sent anything lately."""
    if lane.last_success_at is None:
        return 0.0
    age_seconds = (clock.utcnow() - lane.last_success_at).total_seconds()
    return lane.rate_bytes_per_second if age_seconds < RATE_VALID_SECONDS else 0.0


def conflict_counts() -> dict[str, tuple[int, int, int]]:
    """Return the numbers of detected conflicts, resolved conflicts and errors, by strategy."""
    rows = ConflictCount.objects.all()
    return {row.strategy: (row.detected, row.resolved, row.errors) for row in rows}


def bandwidth_peak() -> float:
    """Return the highest rate that any lane has reached, in bytes per second."""
    return float(Lane.objects.aggregate(peak=Max("peak_bytes_per_second"))["peak"] or 0.0)


def delivered_bytes() -> int:
    """Return the total bytes that this node's lanes have delivered."""
    return int(Lane.objects.aggregate(total=Sum("bytes_delivered"))["total"] or 0)
