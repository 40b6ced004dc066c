"""Reports whether each destination is in sync, from test objects, comparisons and its backlog."""

import secrets
from dataclasses import dataclass
from datetime import datetime

from django.conf import settings

from cluster import selectors as cluster_selectors
from cluster import transport as cluster_transport
from replication.core.failure_causes import Cause
from replication.core.rules import Rule
from replication.log.sending import lane_routes
from replication.log.status import failures, rule_index, selectors
from replication.models import (
    Comparison,
    CopyJob,
    CopyKind,
    DestinationKind,
    JobState,
    Lane,
    LinkCanary,
    RefusedBucket,
)
from replication.regions.copying import coverage
from replication.regions.copying.coverage import Coverage
from replication.regions.refusals.core import describe_refusal
from replication.regions.sync_status.core.in_sync import (
    Evidence,
    EvidenceAgeLimits,
    SyncVerdict,
    evaluate_sync,
)
from rs3gw.common import clock

# Evidence expires after two missed canaries or three missed comparisons.
CANARY_INTERVALS = 2.5
COMPARISON_INTERVALS = 3.0
COMPARISON_SECONDS_MIN = 3600.0
# A working link delivers a small change within this time.
GRACE_SECONDS = 4.0
POLL_SECONDS = 0.25
REFUSALS_MAX = 10


@dataclass(frozen=True, slots=True, kw_only=True)
class LinkSyncStatus:
    """Whether one destination is in sync, and why."""

    kind: str
    destination: str
    evidence: Evidence
    truth: SyncVerdict


def send_canaries() -> int:
    """Write a test object to every destination and read it back; return how many came back."""
    lanes = {(lane.destination_kind, lane.destination): lane for lane in Lane.objects.all()}
    return sum(_send_canary(lane) for _, lane in sorted(lanes.items()))


def _send_canary(lane: Lane) -> bool:
    started, error = clock.monotonic(), ""
    try:
        route = lane_routes.route_of(lane)
        if route is None:
            error = "Replication to this destination is off."
        else:
            route.connect().canary(secrets.token_bytes(settings.RS3GW_INLINE_BODY_MAX_BYTES + 64))
    except cluster_transport.PeerError as failure:
        error = failure.message
    LinkCanary.objects.update_or_create(
        kind=lane.destination_kind,
        destination=lane.destination,
        defaults={
            "sent_at": clock.utcnow(),
            "took_seconds": clock.monotonic() - started,
            "error": error,
        },
    )
    return not error


def link_statuses_after_grace() -> list[LinkSyncStatus]:
    """Return `link_statuses()`, after a short wait for changes that were made just now.

    Otherwise a single write in transit would make a healthy link count as not in sync.
    """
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


def link_statuses() -> list[LinkSyncStatus]:
    """Return whether each destination is in sync, members first."""
    now = clock.utcnow()
    canaries = {(row.kind, row.destination): row for row in LinkCanary.objects.all()}
    compared = _last_comparisons()
    limits, refusals = _evidence_age_limits(), _refusals()
    by_destination: dict[tuple[str, str], list[selectors.LaneStatus]] = {}
    for status in selectors.lanes_overview():
        key = str(status.lane.destination_kind), status.lane.destination
        by_destination.setdefault(key, []).append(status)
    report = []
    for (kind, destination), lanes in sorted(by_destination.items()):
        canary = canaries.get((kind, destination))
        compared_at, is_equal = compared.get((kind, destination), (None, False))
        evidence = Evidence(
            waiting=sum(lane.pending + lane.retrying for lane in lanes),
            waiting_seconds=max(lane.lag_seconds for lane in lanes),
            parked=sum(lane.parked for lane in lanes),
            refusals=refusals.get(destination, ()) if kind == DestinationKind.REGION else (),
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


def _last_comparisons() -> dict[tuple[str, str], tuple[datetime | None, bool]]:
    """Return when all buckets were last compared with each destination, and whether equal."""
    done = Comparison.objects.filter(state=JobState.DONE, bucket="")
    members = {
        (str(DestinationKind.MEMBER), row.peer): (row.finished_at, row.is_equal)
        for row in done.order_by("finished_at")
    }
    copies = CopyJob.objects.filter(kind=CopyKind.VERIFY, bucket="", compared_at__isnull=False)
    regions = {job.region: (job.compared_at, job.is_equal) for job in copies}
    rules = [rule for name in regions for rule in rule_index.in_effect(name)]
    # A comparison from before a rule got its destination says nothing about that bucket.
    covered = coverage.coverage_by_rule(rules)
    for rule in rules:
        compared_at = regions[rule.region][0]
        if covered[rule.name] is Coverage.NOT_COPIED and _is_newer(rule, compared_at):
            regions[rule.region] = None, False
        elif covered[rule.name] is Coverage.WITH_GAPS:
            regions[rule.region] = compared_at, False
    return members | {(str(DestinationKind.REGION), name): one for name, one in regions.items()}


def _is_newer(rule: Rule, compared_at: datetime | None) -> bool:
    return compared_at is None or clock.from_ms(rule.places_since_ms) > compared_at


def _evidence_age_limits() -> EvidenceAgeLimits:
    """Return the maximum age of evidence. Each scheduled comparison covers only one member."""
    peers = max(1, len(cluster_selectors.registered_peers()))
    compared = settings.RS3GW_COMPARE_INTERVAL_SECONDS * COMPARISON_INTERVALS * peers
    return EvidenceAgeLimits(
        compared_seconds=max(COMPARISON_SECONDS_MIN, compared),
        canary_seconds=settings.RS3GW_CANARY_INTERVAL_SECONDS * CANARY_INTERVALS,
    )
