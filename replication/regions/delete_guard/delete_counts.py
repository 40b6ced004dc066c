"""Counts deletes between regions, and holds those above the safety limit for an operator.

The receiving region counts. For an S3 endpoint, the sender does.
"""

import json
import logging
from collections.abc import Sequence
from functools import partial

from django.conf import settings

from replication.core.events import EventKind, ReplicationEvent
from replication.core.failure_causes import Cause, reason_text
from replication.core.owed import DELETE_KINDS
from replication.log import bucket_owners, bucket_state, entry_conversion, registers
from replication.log.core.batch_encoding import ItemResult
from replication.log.senders import OutgoingEvent, Sender
from replication.models import DeleteHold, HeldDelete, HoldState, ReplicationEventRecord
from replication.regions.delete_guard import core
from replication.regions.delete_guard.core import DeleteCounter, GuardLimits
from rs3gw.common import clock, database, hlc, identity
from rs3gw.storage import commit, selectors, usage
from rs3gw.storage.core.copy_wanted import decided_hlc
from rs3gw.storage.models import Bucket, ObjectState, ObjectVersion

logger = logging.getLogger(__name__)
SETTING = "delete_guard"
_OLD_KEYS = (
    "SELECT k.column1 FROM {keys} k WHERE EXISTS (SELECT 1 FROM storage_objectversion v "
    "WHERE v.bucket_id = %s AND v.key = k.column1 AND NOT (v.state = 'tombstone') "
    "AND v.hlc <= %s AND v.state = 'live')"
)
SAMPLE_MAX = 20
Dot = tuple[int, int]
REASON = reason_text(Cause.HELD_DELETES, "more deletes than the safety limit")


def default_limits() -> GuardLimits:
    """Return the safety limits for buckets that have none of their own."""
    return GuardLimits(
        count=settings.RS3GW_DELETE_GUARD_COUNT,
        percent=settings.RS3GW_DELETE_GUARD_PERCENT,
        window_seconds=settings.RS3GW_DELETE_GUARD_WINDOW_SECONDS,
    )


def bucket_limits(bucket: Bucket) -> GuardLimits:
    value = registers.settings_of(*bucket_state.undeleted_generations(bucket)).read(SETTING)
    return parse_limits(value["text"] if value else "")


def parse_limits(text: str) -> GuardLimits:
    """Return the limits of a stored setting; "" gives the defaults."""
    try:
        return core.limits_from_json(json.loads(text or "{}"), default_limits())
    except (ValueError, AttributeError) as error:
        # A later release wrote this setting; the default limits still protect the bucket.
        logger.error("the delete guard %s cannot be read: %s", text, error)  # noqa: TRY400
        return default_limits()


def split_held_deletes(
    events: Sequence[ReplicationEvent], region: str
) -> tuple[list[ReplicationEvent], list[ReplicationEvent]]:
    """Return the events of another region to apply now, and the deletes that are held."""
    held = _count_deletes(events, region, is_outgoing=False)
    if not held:
        return list(events), []

    def is_held(event: ReplicationEvent) -> bool:
        # Removing a copy and restoring it are events with the same dot.
        return event.kind in DELETE_KINDS and (event.actor, event.seq) in held

    return [e for e in events if not is_held(e)], [e for e in events if is_held(e)]


def _count_deletes(
    events: Sequence[ReplicationEvent], region: str, *, is_outgoing: bool
) -> set[Dot]:
    """Count the deletes from or to a region; return the dots of those that are held."""
    by_bucket: dict[str, list[ReplicationEvent]] = {}
    for event in events:
        if event.kind in DELETE_KINDS:
            name = event.bucket if is_outgoing else event.bucket_incarnation
            by_bucket.setdefault(name, []).append(event)
    held: set[Dot] = set()
    for name, deletes in by_bucket.items():
        bucket = selectors.find_bucket(name) if is_outgoing else selectors.find_incarnation(name)
        if bucket is None or not (limits := bucket_limits(bucket)).count:
            continue
        # Deletes of an earlier bucket of this name may still be in the log.
        own = [
            event
            for event in deletes
            if not is_outgoing
            or bucket_owners.owner_of_incarnation(event.bucket_incarnation) in (None, bucket.owner)
        ]
        held |= commit.run(
            partial(_count_in_bucket, bucket, own, limits, region, is_outgoing=is_outgoing)
        )
    return held


def _count_in_bucket(
    bucket: Bucket,
    deletes: Sequence[ReplicationEvent],
    limits: GuardLimits,
    region: str,
    *,
    is_outgoing: bool,
) -> set[Dot]:
    hold = _lock_hold_row(bucket, region, is_outgoing=is_outgoing)
    now = clock.now()
    counter = core.in_current_window(counter_from_row(hold), limits, now)
    of_old_objects = (
        _outgoing_deletes_of_old_objects if is_outgoing else _incoming_deletes_of_old_objects
    )
    counted = of_old_objects(bucket, deletes, hlc.pack(int(counter.began_at * 1000)))
    if not counted:
        return set()
    counter, passes = core.admit_deletes(
        counter, len(counted), limits, now=now, objects=lambda: usage.of_bucket(bucket).object_count
    )
    if not passes:
        _add_to_hold(hold, counted)
    save_counter(hold, counter)
    return set() if passes else {(event.actor, event.seq) for event in counted}


def hold_bucket_owner(hold: DeleteHold) -> str:
    """Return the owner of the bucket whose deletes this node has counted in a hold."""
    counted_at = hold.held_since.timestamp() if hold.held_since else hold.window_at
    return bucket_owners.last_owner_at(hold.bucket, round(counted_at * 1000))


def _lock_hold_row(bucket: Bucket, region: str, *, is_outgoing: bool) -> DeleteHold:
    """Return and lock the row that counts a bucket's deletes from or to a region."""
    node_id = identity.load().node_id
    direction = "to" if is_outgoing else "from"
    name = f"{node_id}:{direction}:{region}:{bucket.name}"
    first = DeleteHold.objects.filter(name=name, window_at__gt=0).first()
    if first is not None and hold_bucket_owner(first) not in ("", bucket.owner):
        # The hold of an earlier bucket of this name neither stops nor releases these deletes.
        name = f"{name}:{bucket.incarnation.hex}"
    hold, _ = DeleteHold.objects.select_for_update().get_or_create(
        name=name,
        defaults={
            "node_id": node_id,
            "region": region,
            "bucket": bucket.name,
            "is_outgoing": is_outgoing,
        },
    )
    return hold


def _outgoing_deletes_of_old_objects(
    bucket: Bucket, deletes: Sequence[ReplicationEvent], window_hlc: int
) -> list[ReplicationEvent]:
    """Return the deletes of keys that were not written since the window began."""
    written = ReplicationEventRecord.objects.filter(
        bucket=bucket.name,
        key__in={event.key for event in deletes},
        kind=EventKind.PUT_OBJECT,
        hlc__gt=window_hlc,
    )
    new_keys = set(written.values_list("key", flat=True))
    return [event for event in deletes if event.key not in new_keys]


def _incoming_deletes_of_old_objects(
    bucket: Bucket, deletes: Sequence[ReplicationEvent], window_hlc: int
) -> list[ReplicationEvent]:
    """Return the deletes that would remove an object written before the window began."""
    old = ObjectVersion.objects.filter(
        bucket=bucket,
        key__in={event.key for event in deletes},
        version_id__in={event.version_id for event in deletes},
        state=ObjectState.LIVE,
        hlc__lte=window_hlc,
    )
    rows = list(old.values_list("key", "version_id", "actor", "seq", "headers__original"))
    versions = {(key, version_id) for key, version_id, *_ in rows}
    hidden = sorted({event.key for event in deletes if event.kind == EventKind.PUT_DELETE_MARKER})
    keys = {key for (key,) in database.fetch_for_each(_OLD_KEYS, hidden, (bucket.pk, window_hlc))}
    dots = {(actor, seq) for _, _, actor, seq, _ in rows}
    dots |= {(original["actor"], original["seq"]) for *_, original in rows if original}

    def is_destructive(event: ReplicationEvent) -> bool:
        if decided_hlc(entry_conversion.placement_decision(event)):
            # This removes only the copy, not a later write to its key.
            return (event.actor, event.seq) in dots
        is_marker = event.kind == EventKind.PUT_DELETE_MARKER
        return (event.key, event.version_id) in versions or (is_marker and event.key in keys)

    return list(filter(is_destructive, deletes))


def _add_to_hold(hold: DeleteHold, deletes: Sequence[ReplicationEvent]) -> None:
    """Add deletes to a hold, which the caller saves. Outgoing deletes stay in the log."""
    if hold.state != HoldState.HELD:
        hold.held_since = clock.from_ms(clock.now_ms())
        hold.decision = hold.decided_by = ""
        hold.decided_at = None
        hold.sample, hold.held = [], 0
        logger.error("deletes wait for a decision: %s", hold)
    hold.sample = list(dict.fromkeys([*hold.sample, *(e.key for e in deletes)]))[:SAMPLE_MAX]
    if hold.is_outgoing:
        hold.held += len(deletes)
        return
    rows = [
        HeldDelete(hold=hold, actor=e.actor, seq=e.seq, key=e.key, event=e.to_wire())
        for e in deletes
    ]
    HeldDelete.objects.bulk_create(rows, ignore_conflicts=True)
    hold.held = hold.deletes.count()


def counter_from_row(hold: DeleteHold) -> DeleteCounter:
    return DeleteCounter(
        began_at=hold.window_at,
        deletes=hold.window_deletes,
        is_held=hold.state == HoldState.HELD,
        free_until=hold.free_until,
    )


def save_counter(hold: DeleteHold, counter: DeleteCounter, state: HoldState | None = None) -> None:
    hold.window_at, hold.window_deletes = counter.began_at, counter.deletes
    hold.free_until = counter.free_until
    hold.state = state or (HoldState.HELD if counter.is_held else hold.state)
    hold.save()


class GuardedSender:
    """A sender that holds back deletes above the safety limit."""

    def __init__(self, inner: Sender, region: str) -> None:
        self.inner = inner
        self._region = region

    def ping(self) -> None:
        self.inner.ping()

    def canary(self, data: bytes) -> None:
        self.inner.canary(data)

    def send(self, parcels: Sequence[OutgoingEvent]) -> tuple[int, list[ItemResult]]:
        """Send the events, but park the deletes that are held."""
        held = _count_deletes([parcel.event for parcel in parcels], self._region, is_outgoing=True)
        passing = [one for one in parcels if (one.event.actor, one.event.seq) not in held]
        sent_bytes, results = self.inner.send(passing) if passing else (0, [])
        parked = [
            ItemResult(actor=actor, seq=seq, code="parked", reason=REASON) for actor, seq in held
        ]
        return sent_bytes, [*results, *parked]
