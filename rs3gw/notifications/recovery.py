"""Finds the events of changes that this node made before a rule or a target had reached it.

A member that is down or cut off learns of a rule late. It then reads its own log from the time of
that rule, and queues what is missing. Each row records its notifications, so none is queued twice.
"""

from collections import Counter
from collections.abc import Sequence
from functools import partial

from django.db.models import F, Max, Min

from replication.core.events import EventKind, ReplicationEvent
from replication.log import bucket_state, entry_conversion, event_log, registers
from replication.log.status import member_progress
from replication.models import ReplicationEventRecord
from replication.regions.agreed import mirror_terms
from replication.regions.standby.notifying_region import should_notify_locally
from rs3gw.common import clock, hlc, identity, stopping
from rs3gw.notifications import capture, queue
from rs3gw.notifications.core.event_filters import Rule, parse_rules
from rs3gw.notifications.core.event_messages import EventFacts
from rs3gw.notifications.models import LogScan, NotificationTarget
from rs3gw.notifications.queue import Item
from rs3gw.storage import commit, rows, selectors
from rs3gw.storage.core.attribute_merging import TierMark
from rs3gw.storage.core.objects import MODIFIED_MS
from rs3gw.storage.core.siblings import Stamp
from rs3gw.storage.models import Bucket, ClockShard, ObjectVersion

PAGE_ROWS = 100
RUN_SECONDS_MAX = 10.0
# Only after a longer delay can the log have lost rows that a scan needs.
TRIM_CHECK_SECONDS = 60
_CREATIONS = ("ObjectCreated:Put", "ObjectCreated:Post", "ObjectCreated:Copy")


class _RuleHistory:
    """The notification rules of a bucket at any time."""

    def __init__(self, bucket: Bucket) -> None:
        self.bucket = bucket
        generations = [bucket, *bucket_state.undeleted_generations(bucket)]
        writes = registers.settings_of(*generations).history("notification")
        self._newest_first = [(one.hlc, one.value) for one in reversed(writes)]

    def at(self, moment_hlc: int) -> Sequence[Rule]:
        value = next((value for saved, value in self._newest_first if saved < moment_hlc), None)
        return parse_rules(value["text"]) if value else ()


def on_rules_saved(incarnation: str, stamp: Stamp) -> None:
    bucket = selectors.find_incarnation(incarnation)
    if bucket is None or mirror_terms.is_main_for(bucket):
        schedule_scan(stamp, bucket=incarnation)


def schedule_scan(stamp: Stamp, *, bucket: str = "", target: str = "") -> None:
    """Schedule a scan, in the transaction that stores the rules of a bucket or a target."""
    is_own = stamp.actor & ~member_progress.SHARD_MASK == identity.load().actor
    if is_own or not ClockShard.objects.filter(position__gt=0).exists():
        return
    # Wait for running writes. All later ones see what this transaction stores.
    rows.lock_all_shards()
    last_id = ReplicationEventRecord.objects.aggregate(last=Max("pk"))["last"] or 0
    LogScan.objects.create(bucket=bucket, target=target, since_hlc=stamp.hlc, last_id=last_id)


def unscanned_rows() -> tuple[int, int] | None:
    """Return the first and last id of the log's rows that scheduled scans still need."""
    ids = LogScan.objects.aggregate(after=Min("after_id"), last=Max("last_id"))
    return None if ids["last"] is None else (ids["after"] + 1, ids["last"])


def run_scans() -> None:
    """Run scheduled scans for up to `RUN_SECONDS_MAX`."""
    ends_at = clock.monotonic() + RUN_SECONDS_MAX
    while clock.monotonic() < ends_at and not stopping.is_stopping():
        scan = LogScan.objects.order_by("pk").first()
        if scan is None:
            return
        if scan.after_id:
            commit.run(partial(_scan_page, scan.pk))
        else:
            _start_scan(scan)


def _start_scan(scan: LogScan) -> None:
    """Read the first page of a scan, and count the events that can no longer be found."""
    since_ms = hlc.physical_ms(scan.since_hlc)
    later = ReplicationEventRecord.objects.filter(created_at__gte=clock.from_ms(since_ms))
    # With MIN, the database would read the whole log instead of the index of times.
    first_id = min(later.values_list("pk", flat=True).iterator(), default=scan.last_id + 1)
    is_late = clock.now_ms() - since_ms > TRIM_CHECK_SECONDS * 1000
    lost = _count_trimmed_versions(scan) if is_late else Counter()

    def change() -> None:
        if not LogScan.objects.filter(pk=scan.pk, after_id=0).update(after_id=first_id - 1):
            return
        for name, count in lost.items():
            queue.count_dropped(name, count, "their rule arrived after they had left the log")
        _scan_page(scan.pk)

    commit.run(change)


def _count_trimmed_versions(scan: LogScan) -> Counter[str]:
    """Count, by target, the versions that a scan should find but whose rows have left the log."""
    lost: Counter[str] = Counter()
    buckets = [selectors.find_incarnation(scan.bucket)] if scan.bucket else selectors.list_buckets()
    for bucket in (one for one in buckets if one and one.notification):
        if not mirror_terms.is_main_for(bucket):
            continue
        history = _RuleHistory(bucket)
        # The rules that this node had already have queued their events.
        known = history.at(scan.since_hlc) if scan.bucket else ()
        versions = ObjectVersion.objects.filter(bucket=bucket, hlc__gt=scan.since_hlc)
        for actor, last_trimmed in member_progress.local_trimmed_frontiers().items():
            trimmed = versions.filter(actor=actor, seq__lte=last_trimmed)
            for key, written_hlc in trimmed.values_list("key", "hlc").iterator():
                wanted = _matching_targets(history.at(written_hlc), key) - _matching_targets(
                    known, key
                )
                lost.update(wanted & {scan.target} if scan.target else wanted)
    return lost


def _matching_targets(rules: Sequence[Rule], key: str) -> set[str]:
    return {r.target for r in rules if any(r.matches(name, key) for name in r.event_names)}


def _scan_page(scan_id: int) -> None:
    """Queue the missing events of the next rows, in the caller's transaction."""
    scan = LogScan.objects.select_for_update().filter(pk=scan_id).first()
    if scan is None:
        return
    log = ReplicationEventRecord.objects
    rest = log.filter(pk__gt=scan.after_id, pk__lte=scan.last_id).order_by("pk")
    ids = list(rest.values_list("pk", flat=True)[:PAGE_ROWS])
    only = selectors.find_incarnation(scan.bucket) if scan.bucket else None
    histories: dict[str, _RuleHistory | None] = {}
    for row in event_log.read_rows(ids):
        event, incarnation = row.event, row.event.bucket_incarnation
        if event.hlc <= scan.since_hlc or not _causes_notifications(event):
            continue
        if incarnation not in histories:
            bucket = selectors.find_incarnation(incarnation)
            histories[incarnation] = _RuleHistory(bucket) if bucket else None
        history = histories[incarnation]
        if history and (scan.target or history.bucket == only):
            rules = [r for r in history.at(event.hlc) if scan.target in ("", r.target)]
            if (queued := _queue_missed_notifications(event, history.bucket, rules)) is not event:
                log.filter(pk=row.row_id).update(payload=queued.payload)
    if len(ids) < PAGE_ROWS:
        scan.delete()
    else:
        LogScan.objects.filter(pk=scan_id).update(after_id=ids[-1])


def _causes_notifications(event: ReplicationEvent) -> bool:
    """Return whether a row of the log is a change that causes notifications."""
    if event.kind == EventKind.PUT_OBJECT_TIER:
        return bool(TierMark.from_json(event.payload["value"]).uid)
    is_exact_import = MODIFIED_MS in event.payload.get("headers", {}).get("imported", {})
    is_import = is_exact_import and capture.cause_of(event, capture.Cause()) != capture.REPLICATION
    return event.kind in entry_conversion.KEY_KINDS and not is_import


def _queue_missed_notifications(
    event: ReplicationEvent, bucket: Bucket, rules: Sequence[Rule]
) -> ReplicationEvent:
    if not should_notify_locally(event, bucket, is_late=True):
        return event
    for name, cause in _possible_event_names(event):
        missing = [
            rule for rule in rules if rule.target not in capture.attached_notifications(event)
        ]
        if matches := capture.matching_rules(missing, name, event.key, bucket.owner):
            event = capture.queue_event(event, bucket, name, cause, matches, is_late=True)
            NotificationTarget.objects.filter(name__in=matches).update(recovered=F("recovered") + 1)
    return event


def _possible_event_names(event: ReplicationEvent) -> list[tuple[str, capture.Cause]]:
    """Return the names that an event may have, the likeliest first: the log lacks the request."""
    for item in capture.attached_notifications(event).values():
        facts = EventFacts.from_text(Item(*item).facts)
        return [(facts.name, capture.Cause("", facts.principal, facts.address, facts.user_agent))]
    cause = capture.cause_of(event, capture.Cause())
    names = [capture.event_name(event, cause)]
    if cause == capture.REPLICATION:
        return [(names[0], cause)]
    if event.kind == EventKind.PUT_OBJECT:
        completed = ["ObjectCreated:CompleteMultipartUpload"] if "parts" in event.payload else []
        names = [*completed, *_CREATIONS]
    elif event.kind in entry_conversion.OBJECT_KINDS:
        names.append(capture.event_name(event, capture.LIFECYCLE))
    return [(name, cause) for name in names]
