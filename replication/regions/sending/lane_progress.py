"""Tells every node how far the lanes of all nodes have sent their changes to other regions.

Each node reports the progress of its lanes by gossip. The others store it per disk, because that
node may be gone later.
"""

import threading
from collections.abc import Mapping
from dataclasses import replace

from django.db.models import Exists, OuterRef, Q, QuerySet

from cluster import selectors as cluster_selectors
from cluster.reports import Codec, Section, always
from replication.core.events import EventKind
from replication.core.failure_causes import PER_BUCKET_CAUSES, Cause
from replication.core.rules import Rule
from replication.log.core.applied_by_all import numbers_to_ranges
from replication.log.sending import drain, link_breakers
from replication.log.status import rule_index
from replication.log.status.member_progress import SHARD_MASK
from replication.models import (
    Delivery,
    DeliveryState,
    DestinationKind,
    RefusedBucket,
    ToldArrival,
)
from replication.regions.core.lane_reports import (
    Progress,
    regions_with_progress,
    report_from_json,
    report_to_json,
)
from rs3gw.common import clock, database, identity, process_state, shared_state
from rs3gw.common.cache import Expiring
from rs3gw.common.live_columns import LiveColumns
from rs3gw.common.prepared_query import prepared_for_arguments

OWN_FRESH_SECONDS = 0.5
STORE_INTERVAL_SECONDS = 5.0
# A report lists this many retried or failed changes; all later changes count as pending.
UNDELIVERED_MAX = 1000
_VERSION_KINDS = (EventKind.PUT_OBJECT, EventKind.PUT_DELETE_MARKER)
# Lanes that need a new copy are left out: the log no longer has all their changes.
_LANES = (
    "SELECT l.destination, c.actor, c.seq, (SELECT e.seq FROM replication_replicationeventrecord e "
    "WHERE e.shard = l.shard AND e.position > l.cursor AND e.actor = c.actor "
    "ORDER BY e.position LIMIT 1), c.position > l.cursor AND NOT EXISTS (SELECT 1 "
    "FROM replication_replicationeventrecord e "
    "WHERE e.shard = c.shard AND e.position = c.position) "
    "FROM replication_lane l JOIN storage_clockshard c ON c.shard = l.shard "
    "WHERE l.destination_kind = 'region' AND l.state <> 'resync'"
)
# Lanes pass the changes of a paused rule, so its progress is that at the pause.
_PAUSES = (
    "SELECT l.destination, r.name, p.is_outgrown, c.actor, c.seq, "
    "(SELECT e.seq FROM replication_replicationeventrecord e "
    "WHERE e.shard = l.shard AND e.position > p.position AND e.actor = c.actor "
    "ORDER BY e.position LIMIT 1) "
    "FROM replication_rulepause p JOIN replication_lane l ON l.id = p.lane_id "
    "JOIN replication_bucketreplicationconfig r ON r.id = p.rule_id "
    "JOIN storage_clockshard c ON c.shard = l.shard ORDER BY p.id DESC LIMIT %s"
)
# For more lanes of paused rules than this, all versions of the earliest rules count as pending.
PAUSES_MAX = 200
# A report has the progress of a paused rule under this prefix and its name, as if it were a region.
PAUSED = "paused:"
Report = Mapping[str, Mapping[int, Progress]]


def of_writer(rule: Rule, actor: int) -> Progress | None:
    """Return how far a writer's changes were sent for a rule; None if that is unknown."""
    paused = _reported(f"{PAUSED}{rule.name}", actor)
    return paused if paused or rule.is_paused else _reported(rule.region, actor)


def _reported(region: str, actor: int) -> Progress | None:
    return _own.get().get(region, {}).get(actor) or _reports.find(region, actor)


def read_local_progress() -> dict[str, dict[int, Progress]]:
    """Return how far this node's own changes were sent, by region and writer."""
    # Read in this order, or a change could be reported as delivered too early.
    rules_at = {name: to.changed_at_ms for name, to in rule_index.enabled_rules().items()}
    lanes = database.fetch_all(_LANES, ())
    if not lanes:
        return {}
    undelivered, end = _undelivered_changes()
    report: dict[str, dict[int, Progress]] = {}
    is_writing = database.thread_connection().in_atomic_block
    for region, actor, last_seq, next_seq, lacks_last in lanes:
        # A delete asks after it has taken its number, and before it is in the log.
        logged_seq = last_seq - 1 if is_writing and lacks_last else last_seq
        through = logged_seq if next_seq is None else next_seq - 1
        waiting, failed = (
            tuple(numbers_to_ranges(undelivered.get((region, actor, is_failed), ())))
            for is_failed in (False, True)
        )
        report.setdefault(region, {})[actor] = Progress(
            through if end is None else min(through, end), waiting, failed, rules_at.get(region, 0)
        )
    for region, rule, is_outgrown, actor, last_seq, next_seq in database.fetch_all(
        _PAUSES, (PAUSES_MAX,)
    ):
        lane = report.get(region, {}).get(actor, Progress())
        through = 0 if is_outgrown else last_seq if next_seq is None else next_seq - 1
        paused = replace(lane, through=min(lane.through, through))
        report.setdefault(f"{PAUSED}{rule}", {})[actor] = paused
    return report


def _undelivered_changes() -> tuple[dict[tuple[str, int, bool], list[int]], int | None]:
    """Return retried and failed changes to regions, and the number at which the list is cut."""
    listed = _first_undelivered(UNDELIVERED_MAX + 1)
    numbers: dict[tuple[str, int, bool], list[int]] = {}
    for region, actor, seq, state in listed[:UNDELIVERED_MAX]:
        numbers.setdefault((region, actor, state != DeliveryState.RETRY), []).append(seq)
    return numbers, listed[-1][2] - 1 if len(listed) > UNDELIVERED_MAX else None


@prepared_for_arguments
def _first_undelivered(count: int) -> QuerySet[Delivery, tuple[str, int, int, str]]:
    given_up = Q(state=DeliveryState.SKIPPED) & ~Q(reason=drain.NO_LONGER_SELECTED)
    open_states = Q(state__in=[DeliveryState.RETRY, DeliveryState.PARKED])
    deliveries = (
        Delivery.objects.filter(open_states | given_up)
        .filter(lane__destination_kind=DestinationKind.REGION)
        .exclude(_omitted_from_report())
        .order_by("event__seq")
        .values_list("lane__destination", "event__actor", "event__seq", "state")
    )
    return deliveries[:count]


def _omitted_from_report() -> Q:
    """Return which refused changes a report leaves out, so that they do not crowd out others."""
    is_no_version = Q(cause__in=PER_BUCKET_CAUSES) & ~Q(event__kind__in=_VERSION_KINDS)
    # Every node knows that these have failed.
    of_refused_bucket = RefusedBucket.objects.filter(
        region=OuterRef("lane__destination"),
        bucket=OuterRef("event__bucket"),
        since__lte=OuterRef("event__created_at"),
    )
    return is_no_version | Q(Exists(of_refused_bucket), cause=Cause.NOT_ALLOWED)


_own = Expiring(read_local_progress, OWN_FRESH_SECONDS)


class _Reports:
    """Each disk's progress report: the newest in memory, a slightly older one in its row."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._by_disk: dict[int, Report] | None = None
        self._stored: dict[int, tuple[float, Report]] = {}
        self._version = 0

    def find(self, region: str, actor: int) -> Progress | None:
        """Return how far a writer's changes were sent to a region, None if unknown."""
        return self.report_of_disk(actor & ~SHARD_MASK).get(region, {}).get(actor)

    def report_of_disk(self, disk: int) -> Report:
        return self._all().get(disk, {})

    def note(self, disk: int, report: Report) -> None:
        reports = self._all()
        if reports.get(disk) != report:
            _newest.update({disk: report})
            shared_state.bump_version(_newest_version)
        with self._lock:
            stored_at, stored = self._stored.get(disk, (float("-inf"), reports.get(disk, {})))
            now = clock.monotonic()
            if stored == report or now - stored_at < STORE_INTERVAL_SECONDS:
                return
            self._stored[disk] = (now, report)
        # Another process may have stored the same.
        _LIVE.save({"disk": disk}, {"regions": report_to_json(report), "told_at": clock.utcnow()})

    def _all(self) -> Mapping[int, Report]:
        by_disk, version = self._by_disk, _newest_version[0]
        if by_disk is None or version != self._version:
            if by_disk is None:
                by_disk = {
                    row.disk: report_from_json(row.regions) for row in ToldArrival.objects.all()
                }
            with self._lock:
                by_disk = self._by_disk = {**by_disk, **_newest.copy()}
                self._version = version
        return by_disk

    def clear(self) -> None:
        with self._lock:
            self._by_disk, self._stored = None, {}


_LIVE = LiveColumns(ToldArrival, "told_at", subject=["disk"])
# Gossip reaches one web process, but any process may serve a client.
_newest: dict[int, Report] = process_state.resettable(shared_state.in_supervisor(__name__, {}))
_newest_version = shared_state.shared_integers()
_reports = process_state.resettable(_Reports())


def store_own_progress() -> None:
    """Store this node's progress before it takes a new writer id."""
    _reports.note(identity.load().actor, read_local_progress())


def _store_member_progress(node_id: str, received: Report) -> None:
    """Store a member's progress report, ignoring writers that are not its own."""
    node = cluster_selectors.member(node_id)
    if node is None or not node.actor:
        return
    report = {
        region: {a: progress for a, progress in writers.items() if a & ~SHARD_MASK == node.actor}
        for region, writers in received.items()
    }
    reached = regions_with_progress(_reports.report_of_disk(node.actor), report)
    _reports.note(node.actor, report)
    for region in (name for name in reached if not name.startswith(PAUSED)):
        # A member has reached the region, so probe it now instead of after the backoff.
        link_breakers.on_region_message(region)


# The section of the node's status report that says how far its changes have reached other regions.
# It is sent urgently, because clients see it as the replication status of their objects.
SECTION: Section[Report] = Section(
    "regions",
    Codec(report_from_json, report_to_json),
    for_members=read_local_progress,
    on_arrival=_store_member_progress,
    is_urgent=always,
    uses_only_database=True,
)
