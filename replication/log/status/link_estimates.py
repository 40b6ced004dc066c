"""Reports each link's round trip, and estimates how long its backlog and first copy will take."""

from collections import defaultdict
from collections.abc import Sequence
from dataclasses import dataclass
from datetime import timedelta

from django.db.models import Avg

from replication.core.job_state import seconds_left
from replication.log.status import selectors
from replication.log.status.link_reports import EVENTS_READ_MAX
from replication.models import (
    OPEN_STATES,
    CopyJob,
    CopyKind,
    DestinationKind,
    JobState,
    LaneState,
    LinkCanary,
    LinkSample,
    ReplicationRegion,
    Span,
)
from rs3gw.common import clock
from rs3gw.common.live_columns import LiveColumns
from rs3gw.storage.models import BucketUsage

Link = tuple[str, str]
REGION = DestinationKind.REGION.value
# About what a change takes on the line besides its body.
CHANGE_BYTES = 500
RECENT = timedelta(minutes=3)
LIVE_CANARIES = LiveColumns(
    LinkCanary, "sent_at", "took_seconds", "round_trip_ms", subject=["kind", "destination"]
)


@dataclass(slots=True)
class LinkEstimate:
    """A time left is 0 if there is nothing to do, and None if there is but nothing moves."""

    round_trip_ms: float | None = None
    backlog_changes: int = 0
    backlog_bytes: int = 0
    backlog_seconds_left: float | None = 0.0
    first_copy_objects_left: int = 0
    first_copy_seconds_left: float | None = 0.0


def by_link() -> defaultdict[Link, LinkEstimate]:
    """Return the estimates by kind and destination."""
    estimates: defaultdict[Link, LinkEstimate] = defaultdict(LinkEstimate)
    for canary in LIVE_CANARIES.all_current(LinkCanary.objects.all()):
        estimates[canary.kind, canary.destination].round_trip_ms = canary.round_trip_ms
    disabled = ReplicationRegion.objects.filter(is_enabled=False).values_list("name", flat=True)
    paused = {(REGION, name) for name in disabled}
    rates = _recent_rates()
    for link, lanes in _lanes_by_link().items():
        sums, estimate = selectors.summarise_lanes(lanes), estimates[link]
        rate = rates[link] = 0.0 if link in paused else _rate(lanes, rates.get(link, 0.0))
        estimate.backlog_changes, estimate.backlog_bytes = sums.events_pending, sums.bytes_pending
        if sums.events_pending:
            waiting_bytes = sums.bytes_pending + sums.events_pending * CHANGE_BYTES
            estimate.backlog_seconds_left = waiting_bytes / rate if rate else None
    for link, jobs in _first_copies_by_link().items():
        objects, seconds = _first_copy_left(jobs, rates.get(link, 0.0))
        estimates[link].first_copy_objects_left = objects
        estimates[link].first_copy_seconds_left = None if link in paused else seconds
    return estimates


def _lanes_by_link() -> dict[Link, list[selectors.LaneStatus]]:
    lanes = defaultdict(list)
    for status in selectors.lanes_overview(events_read_max=EVENTS_READ_MAX):
        lanes[str(status.lane.destination_kind), status.lane.destination].append(status)
    return lanes


def _recent_rates() -> dict[Link, float]:
    samples = LinkSample.objects.filter(
        span=Span.MINUTE, at__gte=clock.utcnow() - RECENT, waiting__gt=0
    )
    rows = samples.values_list("kind", "destination").annotate(rate=Avg("rate_bytes_per_second"))
    return {(kind, destination): rate for kind, destination, rate in rows}


def _rate(lanes: list[selectors.LaneStatus], recent_rate: float) -> float:
    """Return the bytes a second that a link delivers, counted before their compression."""
    if any(one.lane.attempts or one.lane.state != LaneState.RUNNING for one in lanes):
        return 0.0
    # On a narrow line, no batch may have ended in the last seconds.
    rate = selectors.summarise_lanes(lanes).bandwidth_bytes_per_second or recent_rate
    sent_bytes = max(1, sum(one.lane.bytes_delivered for one in lanes))
    return rate * (1 + max(0, sum(one.lane.bytes_saved for one in lanes)) / sent_bytes)


def _first_copies_by_link() -> dict[Link, list[CopyJob]]:
    copies = CopyJob.objects.filter(
        kind__in=[CopyKind.BACKFILL, CopyKind.RESYNC], state__in=OPEN_STATES, is_dry_run=False
    )
    jobs = defaultdict(list)
    for job in copies:
        jobs[REGION, job.region].append(job)
    return jobs


def _first_copy_left(jobs: Sequence[CopyJob], rate: float) -> tuple[int, float | None]:
    """Return the objects and seconds that are left of jobs that take turns."""
    # A job counts its objects only in its first turn.
    counted = dict(BucketUsage.objects.values_list("bucket__name", "version_count"))
    total = sum(job.total_objects or counted.get(job.bucket, 0) for job in jobs)
    done = sum(job.done_objects for job in jobs)
    is_paused = any(job.state == JobState.PAUSED for job in jobs)
    seconds = seconds_left(done, total, sum(job.worked_seconds for job in jobs))
    if seconds is None and rate:
        # Objects count as done a page at a time, which takes long if they are large.
        seconds = sum(max(0, job.total_bytes - job.sent_bytes) for job in jobs) / rate or None
    return max(0, total - done), None if is_paused else seconds
