"""Reports whether each destination is in sync, from test objects, comparisons and its backlog."""

import secrets
from collections import defaultdict
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from datetime import datetime

from django.conf import settings
from django.db.models import F

from cluster import selectors as cluster_selectors
from cluster import transport as cluster_transport
from cluster.core.node import NodeState
from cluster.services import worker_signs
from replication.core.failure_causes import Cause
from replication.core.rules import Rule
from replication.log.errors import EventRefused
from replication.log.member_endpoints import CANARY_PROBE_BYTES
from replication.log.senders import Route, Sender
from replication.log.sending import lane_routes
from replication.log.status import failures, rule_index, selectors
from replication.log.status.link_estimates import LIVE_CANARIES
from replication.models import (
    CopyJob,
    CopyKind,
    DestinationKind,
    Lane,
    LaneState,
    LinkCanary,
    RefusedBucket,
)
from replication.regions.agreed import mirror_notices, receipts
from replication.regions.copying import coverage, unchanged_copies
from replication.regions.copying.coverage import Coverage
from replication.regions.core.receipt_values import EVERY
from replication.regions.pauses import region_pauses
from replication.regions.refusals.core import describe_refusal
from replication.regions.sync_status import region_statements, region_watch
from replication.regions.sync_status.core.in_sync import (
    Evidence,
    EvidenceAgeLimits,
    SyncVerdict,
    evaluate_sync,
)
from replication.regions.sync_status.core.region_contact import ContactState
from replication.repair.anti_entropy import comparison_jobs
from rs3gw.common import check_hours, clock
from rs3gw.common.background_tasks.task_states import TaskStatus
from rs3gw.common.commit_detection import cached_while_quiet
from rs3gw.common.prepared_query import prepared

# A check is overdue after two missed canaries or three missed comparisons.
CANARY_INTERVALS = 2.5
COMPARISON_INTERVALS = 3.0
COMPARISON_SECONDS_MIN = 3600.0
# A working link delivers a small change within this time.
GRACE_SECONDS = 4.0
POLL_SECONDS = 0.25
REFUSALS_MAX = 10
NAMES_SHOWN = 5
BUSY_SECONDS = 5.0
LINK_STOPPED = "The link is paused, or waits for a decision."
MEMBER, REGION = DestinationKind.MEMBER.value, DestinationKind.REGION.value
Link = tuple[str, str]
Incomplete = Sequence[tuple[Rule, Coverage]]
_links_with_errors = prepared(
    LinkCanary.objects.exclude(error="").values_list("kind", "destination")
)
_whole_comparisons = prepared(
    CopyJob.objects.filter(kind=CopyKind.VERIFY, bucket="", compared_at__isnull=False)
)


@dataclass(frozen=True, slots=True, kw_only=True)
class LinkSyncStatus:
    """Whether one destination is in sync, and why."""

    kind: str
    destination: str
    evidence: Evidence
    truth: SyncVerdict
    conditions: tuple[str, ...] = ()


def send_canaries(*, is_scheduled: bool = False) -> int:
    """Send a test object to every destination; return how many came back.

    Args:
        is_scheduled: Let an idle destination only check its disk, and not write to it.
    """
    return sum(
        _send_canary(lane, route, is_written=not is_scheduled or _needs_write(lane))
        for lane, route in _routes()
    )


@cached_while_quiet
def _routes() -> list[tuple[Lane, Route | None]]:
    """Return the most recently used lane of each destination."""
    lanes = Lane.objects.order_by(F("last_success_at").asc(nulls_first=True))
    by_link = {(lane.destination_kind, lane.destination): lane for lane in lanes}
    return [(lane, lane_routes.route_of(lane)) for _, lane in sorted(by_link.items())]


@cached_while_quiet
def _failed_links() -> set[Link]:
    return set(_links_with_errors())


def _needs_write(lane: Lane) -> bool:
    """Return whether the destination's disk is awake anyway, or has failed the last canary."""
    age_seconds = _age(lane.last_success_at, clock.utcnow())
    is_busy = age_seconds is not None and age_seconds < BUSY_SECONDS
    return is_busy or (lane.destination_kind, lane.destination) in _failed_links()


def resend_failed_canaries() -> bool:
    """Repeat the failed canaries of members and regions that answer; return whether any failed."""
    failed = _failed_links()
    if not failed:
        return False
    answering = {(MEMBER, one.node_id) for one in cluster_selectors.routable()}
    for name, contact in region_watch.contacts().items():
        if contact.state is not ContactState.SILENT:
            answering.add((REGION, name))
    for lane, route in _routes():
        if (lane.destination_kind, lane.destination) in failed & answering:
            _send_canary(lane, route, is_written=True)
    return True


def _send_canary(lane: Lane, route: Route | None, *, is_written: bool) -> bool:
    if route is None:
        return False
    started, error = clock.monotonic(), ""
    size_bytes = settings.RS3GW_INLINE_BODY_MAX_BYTES + 64 if is_written else CANARY_PROBE_BYTES
    try:
        sender = route.connect()
        sender.canary(secrets.token_bytes(size_bytes))
    except cluster_transport.PeerError as failure:
        error = failure.message
    result = {"sent_at": clock.utcnow(), "took_seconds": clock.monotonic() - started}
    LIVE_CANARIES.save(
        {"kind": lane.destination_kind, "destination": lane.destination},
        {**result, "error": error, "round_trip_ms": None if error else _round_trip_ms(sender)},
    )
    return not error


def _round_trip_ms(sender: Sender) -> float | None:
    """Time the smallest request, on the connection that the canary has left open."""
    started = clock.monotonic()
    try:
        sender.ping()
    except cluster_transport.PeerError, EventRefused:
        return None
    return round((clock.monotonic() - started) * 1000, 1)


def link_statuses_after_grace() -> list[LinkSyncStatus]:
    """Return `link_statuses()`, after a short wait for changes that were made just now.

    Otherwise a single write in transit would make a healthy link count as not in sync.
    """
    region_statements.refresh()
    deadline = clock.monotonic() + GRACE_SECONDS
    report = link_statuses()
    while any(map(_has_only_recent_backlog, report)) and clock.monotonic() < deadline:
        clock.sleep(POLL_SECONDS)
        latest = {(link.kind, link.destination): link for link in link_statuses()}
        report = [
            latest.get((link.kind, link.destination), link)
            if _has_only_recent_backlog(link)
            else link
            for link in report
        ]
    return report


def _has_only_recent_backlog(link: LinkSyncStatus) -> bool:
    """Return whether recent changes are the only reason why a link is not in sync."""
    is_recent = link.evidence.waiting > 0 and link.evidence.waiting_seconds < GRACE_SECONDS
    return is_recent and len(link.truth.reasons) == 1


def link_statuses(
    lanes: Sequence[selectors.LaneStatus] | None = None, tasks: Sequence[TaskStatus] | None = None
) -> list[LinkSyncStatus]:
    """Return whether each destination and paired region is in sync, members first.

    Pass this node's lanes and tasks if they were read already.
    """
    now, watch = clock.utcnow(), region_watch.contact_report(tasks)
    canaries = {
        (row.kind, row.destination): row
        for row in LIVE_CANARIES.all_current(LinkCanary.objects.all())
    }
    incomplete = coverage.incomplete_rules()
    compared, obstacles = _last_comparisons(incomplete), _out_of_sync_reasons(watch, incomplete)
    limits, refusals = _evidence_age_limits(), _refusals()
    by_destination: dict[Link, list[selectors.LaneStatus]] = {
        (REGION, name): []
        for name in (*watch.contacts, *region_pauses.current_pauses(), *rule_index.enabled_rules())
    }
    for status in selectors.lanes_overview() if lanes is None else lanes:
        key = str(status.lane.destination_kind), status.lane.destination
        by_destination.setdefault(key, []).append(status)
    report = []
    for (kind, destination), group in sorted(by_destination.items()):
        canary = canaries.get((kind, destination))
        compared_at, is_equal = compared.get((kind, destination), (None, False))
        is_stopped = any(status.lane.state != LaneState.RUNNING for status in group)
        link_obstacles = list(obstacles[kind, destination])
        if is_stopped:
            link_obstacles.append(LINK_STOPPED)
        evidence = Evidence(
            waiting=sum(lane.pending + lane.retrying for lane in group),
            waiting_seconds=max((lane.lag_seconds for lane in group), default=0.0),
            parked=sum(lane.parked for lane in group),
            refusals=refusals.get(destination, ()) if kind == REGION else (),
            obstacles=tuple(link_obstacles),
            compared_age_seconds=_age(compared_at, now),
            is_equal=is_equal,
            canary_age_seconds=None if canary is None else _age(canary.sent_at, now),
            canary_error="" if canary is None else canary.error,
        )
        truth = evaluate_sync(evidence, limits)
        report.append(
            LinkSyncStatus(kind=kind, destination=destination, evidence=evidence, truth=truth)
        )
    return report


def _out_of_sync_reasons(
    watch: region_watch.WatchReport, incomplete: Incomplete
) -> dict[Link, list[str]]:
    """Return why destinations are not in sync, even if no change waits."""
    found: dict[Link, list[str]] = defaultdict(list)
    for node in cluster_selectors.peers():
        if node.state == NodeState.FAILED:
            found[MEMBER, node.node_id].append(f"{node.node_id} does not answer.")
    for name in worker_signs.members_without_worker():
        found[MEMBER, name].append(f"{name} sends no heartbeats: check its worker.")
    for name, pause in region_pauses.current_pauses().items():
        found[REGION, name].append(str(pause))
    for name, contact in watch.contacts.items():
        if contact.is_lost:
            found[REGION, name].append(f"{name} {contact.problem}.")
        elif watch.is_stale:
            found[REGION, name].append(f"This node's worker has not checked {name} recently.")
        elif watch.is_awaited(name):
            found[REGION, name].append(f"Waiting for the first answer of {name}.")
    for name in {*watch.contacts, *rule_index.enabled_rules()}:
        found[REGION, name] += _copy_obstacles(name, incomplete)
    return found


def _copy_obstacles(region: str, incomplete: Incomplete) -> Iterator[str]:
    """Yield what keeps the copies in either direction from being complete, besides rules."""
    if problem := mirror_notices.catch_up_problem(region):
        yield problem
    elif coverage.is_mirror_behind(region):
        yield f"{region} does not know the mirror."
    yield from _uncopied_mirrored_buckets(region, incomplete)
    statement = receipts.current_statement(region)
    if statement is None:
        yield f"{region} has not said yet which buckets it still has."
        return
    if statement.absent:
        yield f"{region} does not have {_listed(statement.absent)}."
    if statement.unreadable:
        yield f"{region} cannot read some objects of {_listed(list(statement.unreadable))}."
    if statement.obstacle:
        yield statement.obstacle


def _uncopied_mirrored_buckets(region: str, incomplete: Incomplete) -> Iterator[str]:
    """Yield sentences that name the mirrored buckets of which a region has no complete copy.

    A bucket is named if an import is still filling it, or if the mirror has not copied the bucket
    and no rule in `incomplete` reports that already.
    """
    if importing := coverage.importing_mirrored_buckets(region):
        yield (
            f"An import has not copied all objects of {_listed(sorted(importing))} yet, so "
            f"{region} lacks them too."
        )
    if new := coverage.unsent_buckets(region) - importing - {rule.bucket for rule, _ in incomplete}:
        yield f"Buckets that the mirror has not copied yet: {_listed(sorted(new))}."


def _listed(names: Sequence[str]) -> str:
    more = f" and {len(names) - NAMES_SHOWN:,} more" if len(names) > NAMES_SHOWN else ""
    return "many buckets" if EVERY in names else ", ".join(names[:NAMES_SHOWN]) + more


def _refusals() -> dict[str, tuple[str, ...]]:
    """Return for each region the buckets that it refuses, with reason and advice."""
    reasons = {
        (region, bucket, cause): describe_refusal(cause, message, region=region)
        for (region, bucket, cause), message in failures.refusal_reasons().items()
    }
    for row in RefusedBucket.objects.all():
        reasons[row.region, row.bucket, Cause.NOT_ALLOWED] = row.reason
    lines: dict[str, tuple[str, ...]] = {}
    for (region, bucket, _), reason in sorted(reasons.items()):
        lines[region] = (*lines.get(region, ()), f"{bucket}: {reason}")[:REFUSALS_MAX]
    return lines


def _age(moment: datetime | None, now: datetime) -> float | None:
    return None if moment is None else max(0.0, (now - moment).total_seconds())


def _last_comparisons(incomplete: Incomplete) -> dict[Link, tuple[datetime | None, bool]]:
    """Return when all buckets were last compared with each destination, and whether equal."""
    latest = comparison_jobs.last_complete_comparisons().values()
    members = {
        (MEMBER, row.peer): (row.confirmed_at or row.finished_at, row.is_clean)
        for row in comparison_jobs.CONFIRMATIONS.all_current(latest)
    }
    copies = _whole_comparisons()
    regions = {
        job.region: (unchanged_copies.confirmed_at(job) or job.compared_at, _is_settled(job))
        for job in copies
        if job.started_at >= clock.from_ms(receipts.receiver_since_ms(job.region))
    }
    for rule, covered in incomplete:
        if covered is Coverage.WITH_GAPS:
            compared_at = regions.get(rule.region, (None,))[0]
            regions[rule.region] = compared_at or clock.from_ms(rule.places_since_ms), False
    return members | {(REGION, name): one for name, one in regions.items()}


def _is_settled(job: CopyJob) -> bool:
    """Return whether a comparison left no differences, or later receipts decide about them."""
    if job.is_equal:
        return True
    known = [r for r in coverage.stored_receipts().by_rule.values() if r.rule.region == job.region]
    return bool(known) and all(one.is_valid and not one.rule.is_paused for one in known)


def _evidence_age_limits() -> EvidenceAgeLimits:
    """Return the maximum age of evidence. Each scheduled comparison covers only one member."""
    peers = max(1, len(cluster_selectors.registered_peers()))
    compared = settings.RS3GW_COMPARE_INTERVAL_SECONDS * COMPARISON_INTERVALS * peers
    return EvidenceAgeLimits(
        compared_seconds=max(COMPARISON_SECONDS_MIN, compared)
        + COMPARISON_INTERVALS * peers * check_hours.pause_seconds_max(),
        canary_seconds=settings.RS3GW_CANARY_INTERVAL_SECONDS * CANARY_INTERVALS,
    )
