"""Reports whether a version has arrived in other regions: `x-amz-replication-status`.

Each node reports the progress of its lanes by gossip. The others store it per disk, because that
node may be gone later. Every read of an object needs it, so responses use data up to a second old.
"""

import math
import threading
from collections.abc import Mapping
from dataclasses import dataclass, field, replace

from django.conf import settings
from django.db.models import Exists, OuterRef, Q, QuerySet

from cluster import selectors as cluster_selectors
from cluster.reports import Codec, Section, always
from replication.core.events import EventKind
from replication.core.failure_causes import PER_BUCKET_CAUSES, Cause
from replication.core.rules import Rule, sort_by_priority
from replication.log import bucket_owners
from replication.log.core.applied_by_all import numbers_to_ranges
from replication.log.entry_conversion import entry_properties
from replication.log.sending import drain, link_breakers
from replication.log.status import rule_index
from replication.log.status.member_progress import SHARD_MASK
from replication.models import (
    OPEN_STATES,
    CopyJob,
    Delivery,
    DeliveryState,
    DestinationKind,
    RefusedBucket,
    ToldArrival,
)
from replication.regions.agreed import receipts, region_identity
from replication.regions.copying import coverage, receipt_tally
from replication.regions.core.receipt_values import Receipt, Statement, is_listed
from replication.regions.refusals.core import AFTER_REFUSAL, NO_LONGER_REFUSED
from replication.regions.sync_status.core.status_from_lanes import (
    ArrivalStatus,
    Progress,
    overall_status,
    regions_with_progress,
    report_from_json,
    report_to_json,
)
from rs3gw.common import clock, database, hlc, identity, process_state, shared_state
from rs3gw.common.cache import Expiring, cached
from rs3gw.common.live_columns import LiveColumns
from rs3gw.common.prepared_query import prepared_for_arguments
from rs3gw.storage import selectors
from rs3gw.storage.core.objects import Entry
from rs3gw.storage.core.siblings import Stamp

FRESH_SECONDS = 1.0
OWN_FRESH_SECONDS = 0.5
STORE_INTERVAL_SECONDS = 5.0
# A report lists this many retried or failed changes; all later changes count as pending.
UNDELIVERED_MAX = 1000
_VERSION_KINDS = (EventKind.PUT_OBJECT, EventKind.PUT_DELETE_MARKER)
# Lanes that need a new copy are left out: the log no longer has all their changes.
_LANES = (
    "SELECT l.destination, c.actor, c.seq, (SELECT e.seq FROM replication_replicationeventrecord e "
    "WHERE e.shard = l.shard AND e.position > l.cursor AND e.actor = c.actor "
    "ORDER BY e.position LIMIT 1) "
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


@dataclass(frozen=True, slots=True)
class Arrival:
    """The replication status of a version: overall, and for each region."""

    status: ArrivalStatus
    regions: Mapping[str, ArrivalStatus] = field(default_factory=dict)


@dataclass(frozen=True, slots=True)
class _Counted:
    """What a rule's region has said. Without a valid receipt, it may lack all before `since_ms`."""

    receipt: Receipt | None = None
    since_ms: int = 0
    statement: Statement = field(default_factory=Statement)


def is_replica(entry: Entry) -> bool:
    """Return whether another region wrote a version."""
    return entry.actor in _remote_writers.get() or entry.is_stand_in


def replication_status(bucket_name: str, entry: Entry) -> Arrival | None:
    """Return the replication status of a version; None if no rule copies it."""
    if is_replica(entry):
        return Arrival(ArrivalStatus.REPLICA)
    rules = _bucket_rules(bucket_name)
    if not rules:
        return None
    regions: dict[str, ArrivalStatus] = {}
    for rule in rules:
        if rule.region not in regions and _rule_sends_version(rule, entry):
            regions[rule.region] = _status(rule, entry)
    status = overall_status(regions.values())
    return None if status is None else Arrival(status, regions)


def _status(rule: Rule, entry: Entry) -> ArrivalStatus:
    for since, until, status in _refusals.get().get((rule.region, rule.bucket), ()):
        if since <= hlc.physical_ms(entry.hlc) / 1000 <= until:
            return status
    by_rule = _counted.get()
    counted = by_rule.get(rule.name) or by_rule.setdefault(rule.name, _read_counted(rule))
    sent = _writer_progress(f"{PAUSED}{rule.name}", entry.actor)
    if sent is None and not rule.is_paused:
        sent = _writer_progress(rule.region, entry.actor)
    status = (sent or Progress()).status_of(entry.seq, rule_since_ms=rule.selects_since_ms)
    if _may_lack(counted, rule, entry):
        return status if status is ArrivalStatus.FAILED else ArrivalStatus.PENDING
    if status is not ArrivalStatus.COMPLETED and _has_receipt_without_lane(counted, rule, entry):
        status = ArrivalStatus.COMPLETED
    # A region may confirm to a lane a version that it has only in a former destination.
    is_older = hlc.physical_ms(entry.hlc) < max(rule.places_since_ms, rule.selects_since_ms)
    if status is ArrivalStatus.COMPLETED and is_older and rule.name in _not_copied.get():
        return ArrivalStatus.PENDING
    return status


def _read_counted(rule: Rule) -> _Counted:
    bucket = selectors.find_bucket(rule.bucket)
    if bucket is None or rule.region not in receipts.counting_regions():
        return _Counted()
    receipt, receiver = receipts.read(rule.name), receipts.receiver_id(rule.region)
    is_valid = receipt.basis == receipts.basis_of(rule, bucket.incarnation, receiver)
    return _Counted(
        receipt if is_valid else None,
        max(receipt.at_ms, receipts.receiver_since_ms(rule.region)),
        receipts.current_statement(rule.region) or Statement(),
    )


def _may_lack(counted: _Counted, rule: Rule, entry: Entry) -> bool:
    """Return whether a region may lack a version although it has once confirmed it to a lane."""
    written_ms, statement = hlc.physical_ms(entry.hlc), counted.statement
    if statement.unreadable and statement.cannot_read(rule.bucket, dict(entry.bodies())):
        return True
    if is_listed(rule.bucket, statement.absent):
        return True
    if counted.receipt is None:
        return written_ms <= counted.since_ms
    return written_ms <= counted.receipt.at_ms and counted.receipt.may_lack(entry.key)


def _has_receipt_without_lane(counted: _Counted, rule: Rule, entry: Entry) -> bool:
    """Return whether a region has counted or returned a version whose writer has no lanes."""
    writer = entry.actor & ~SHARD_MASK
    if counted.receipt is None or writer in _writers.get():
        return False
    stamp = Stamp(entry.actor, entry.seq, entry.hlc)
    has_returned = rule.is_mirror and region_identity.load_own().has_lost(stamp)
    return has_returned or (writer in counted.receipt.retired and entry.hlc >= rule.since_hlc)


def _read_misplaced_copy_rules() -> frozenset[str]:
    edited = coverage.recopied_buckets()
    return coverage.rules_with_misplaced_copies([r for name in edited for r in _bucket_rules(name)])


def _read_refusals() -> dict[tuple[str, str], list[tuple[float, float, ArrivalStatus]]]:
    """Return by region and bucket the times of writing for which a refusal decides the status."""
    spans: dict[tuple[str, str], list[tuple[float, float, ArrivalStatus]]] = {}
    for row in RefusedBucket.objects.all():
        spans[row.region, row.bucket] = [(row.since.timestamp(), math.inf, ArrivalStatus.FAILED)]
    # Refused changes may have left the log, so only the end of the job says that they arrived.
    is_after_refusal = Q(options__has_key=AFTER_REFUSAL) | _is_after_refusal_by_reason()
    jobs = CopyJob.objects.filter(is_after_refusal, state__in=OPEN_STATES)
    for region, bucket, started_at in jobs.values_list("region", "bucket", "started_at"):
        span = (0.0, started_at.timestamp(), ArrivalStatus.PENDING)
        spans.setdefault((region, bucket), []).append(span)
    return spans


def _is_after_refusal_by_reason() -> Q:
    """Stored up to 807d75d1: such a job without the option."""
    return Q(reason__endswith=NO_LONGER_REFUSED)


def _rule_sends_version(rule: Rule, entry: Entry) -> bool:
    """Return whether a rule sends a version: the log held it for the rule, and it matches."""
    written_at_ms = hlc.physical_ms(entry.hlc)
    is_seen = rule.log_covered(written_at_ms, settings.RS3GW_EVENT_RETENTION_SECONDS)
    return is_seen and rule.filter.accepts(entry_properties(entry))


def _writer_progress(region: str, actor: int) -> Progress | None:
    own = _own.get().get(region, {})
    return own.get(actor) or _reports.find(region, actor)


def _bucket_rules(bucket_name: str) -> list[Rule]:
    rules = [rule for to in _rules.get().values() for rule in to.by_bucket.get(bucket_name, ())]
    owner = _cached_bucket_owner(bucket_name) if rules else None
    return sort_by_priority(rule for rule in rules if owner is None or rule.owner in ("", owner))


@cached
def _cached_bucket_owner(bucket_name: str) -> str | None:
    return bucket_owners.current_owner(bucket_name)


def read_local_progress() -> dict[str, dict[int, Progress]]:
    """Return how far this node's own changes were sent, by region and writer."""
    # Read in this order, or a change could be reported as delivered too early.
    rules_at = {name: to.changed_at_ms for name, to in rule_index.enabled_rules().items()}
    lanes = database.fetch_all(_LANES, ())
    if not lanes:
        return {}
    undelivered, end = _undelivered_changes()
    report: dict[str, dict[int, Progress]] = {}
    for region, actor, last_seq, next_seq in lanes:
        through = last_seq if next_seq is None else next_seq - 1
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


_refusals = Expiring(_read_refusals, FRESH_SECONDS)
_counted: Expiring[dict[str, _Counted]] = Expiring(dict, FRESH_SECONDS)
_writers = Expiring(receipt_tally.current_writers, FRESH_SECONDS)
_not_copied = Expiring(_read_misplaced_copy_rules, FRESH_SECONDS)
_rules = Expiring(rule_index.enabled_rules, FRESH_SECONDS)
_remote_writers = Expiring(receipt_tally.writers_of_other_regions, FRESH_SECONDS)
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
