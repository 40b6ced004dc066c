"""Counts deletes between regions, and holds those above the safety limit for an operator.

The receiving region counts. For an S3 endpoint, the sender does.
"""

import json
import logging
from collections.abc import Sequence

from django.conf import settings
from django.db.models import QuerySet

from replication.core.events import EventKind, ReplicationEvent
from replication.core.failures import Cause, tell
from replication.log import bucket_state, entries, registers
from replication.log.core.envelope import ItemResult
from replication.log.senders import Parcel, Sender
from replication.models import DeleteHold, HeldDelete, HoldState, ReplicationEventRecord
from replication.regions.core import delete_guard as core
from replication.regions.core.delete_guard import GuardLimits, Watch
from rs3gw.common import clock, hlc, identity
from rs3gw.storage import commit, selectors
from rs3gw.storage.core.placing import decided_hlc
from rs3gw.storage.models import Bucket, ObjectState, ObjectVersion

logger = logging.getLogger(__name__)
SETTING = "delete_guard"
DELETE_KINDS = frozenset(
    {EventKind.DELETE_OBJECT, EventKind.DELETE_OBJECT_VERSION, EventKind.PUT_DELETE_MARKER}
)
SAMPLE_MAX = 20
REASON = tell(Cause.HELD_DELETES, "more deletes than the safety limit")


def default_limits() -> GuardLimits:
    """Return the safety limits for buckets that have none of their own."""
    return GuardLimits(
        count=settings.RS3GW_DELETE_GUARD_COUNT,
        percent=settings.RS3GW_DELETE_GUARD_PERCENT,
        window_seconds=settings.RS3GW_DELETE_GUARD_WINDOW_SECONDS,
    )


def limits_of(bucket: Bucket) -> GuardLimits:
    scopes = [f"bucket:{life.incarnation}" for life in bucket_state.undeleted_lives(bucket)]
    value = registers.read_newest(scopes, SETTING)
    if value is None:
        return default_limits()
    try:
        return core.limits_from_json(json.loads(str(value["text"])), default_limits())
    except (ValueError, AttributeError) as error:
        # Another release wrote this setting; the default limits still protect the bucket.
        logger.error("the delete guard of %s cannot be read: %s", bucket.name, error)  # noqa: TRY400
        return default_limits()


def screen(
    events: Sequence[ReplicationEvent], region: str
) -> tuple[list[ReplicationEvent], list[ReplicationEvent]]:
    """Return the events of another region to apply now, and the deletes that are held."""
    deletes: dict[str, list[ReplicationEvent]] = {}
    for event in events:
        if event.kind in DELETE_KINDS:
            deletes.setdefault(event.bucket_incarnation, []).append(event)
    if not deletes:
        return list(events), []
    held: set[tuple[int, int]] = set()
    for incarnation, some in deletes.items():
        bucket = selectors.find_incarnation(incarnation)
        limits = default_limits() if bucket is None else limits_of(bucket)
        if bucket is not None and limits.count:
            held |= commit.run(lambda b=bucket, d=some, n=limits: _screen(b, d, n, region))  # type: ignore[misc]

    def is_held(event: ReplicationEvent) -> bool:
        # Removing a copy and restoring it are events with the same dot.
        return event.kind in DELETE_KINDS and (event.actor, event.seq) in held

    return [e for e in events if not is_held(e)], [e for e in events if is_held(e)]


def _screen(
    bucket: Bucket, deletes: Sequence[ReplicationEvent], limits: GuardLimits, region: str
) -> set[tuple[int, int]]:
    hold = hold_of(bucket, region)
    now = clock.now()
    watch = core.at(watch_of(hold), limits, now)
    destructive = _destructive(bucket, deletes, before=hlc.pack(int(watch.began_at * 1000)))
    if not destructive:
        return set()
    watch, passes = core.admit(
        watch, len(destructive), limits, now=now, objects=lambda: live(bucket).count()
    )
    if not passes:
        _set_aside(hold, destructive)
    save(hold, watch)
    return set() if passes else {(event.actor, event.seq) for event in destructive}


def hold_of(bucket: Bucket, region: str, *, is_outgoing: bool = False) -> DeleteHold:
    """Return and lock the row that counts a bucket's deletes from or to a region."""
    node_id = identity.load().node_id
    way = "to" if is_outgoing else "from"
    hold, _ = DeleteHold.objects.select_for_update().get_or_create(
        name=f"{node_id}:{way}:{region}:{bucket.name}",
        defaults={
            "node_id": node_id,
            "region": region,
            "bucket": bucket.name,
            "is_outgoing": is_outgoing,
        },
    )
    return hold


def live(bucket: Bucket) -> QuerySet[ObjectVersion]:
    """Return the objects that readers see in a bucket."""
    return ObjectVersion.objects.filter(bucket=bucket, is_latest=True, state=ObjectState.LIVE)


def _destructive(
    bucket: Bucket, deletes: Sequence[ReplicationEvent], *, before: int
) -> list[ReplicationEvent]:
    """Return the deletes that would remove an object older than `before`."""
    found = ObjectVersion.objects.filter(
        bucket=bucket,
        key__in={event.key for event in deletes},
        state=ObjectState.LIVE,
        hlc__lte=before,
    )
    rows = list(found.values_list("key", "version_id", "actor", "seq"))
    versions = {(key, version_id) for key, version_id, _, _ in rows}
    keys = {key for key, _ in versions}
    dots = {(actor, seq) for _, _, actor, seq in rows}

    def is_destructive(event: ReplicationEvent) -> bool:
        if decided_hlc(entries.placing_of(event)):
            # This removes only the copy, not a later write to its key.
            return (event.actor, event.seq) in dots
        is_marker = event.kind == EventKind.PUT_DELETE_MARKER
        return (event.key, event.version_id) in versions or (is_marker and event.key in keys)

    return list(filter(is_destructive, deletes))


def _set_aside(hold: DeleteHold, events: Sequence[ReplicationEvent]) -> None:
    HeldDelete.objects.bulk_create(
        [
            HeldDelete(hold=hold, actor=e.actor, seq=e.seq, key=e.key, event=e.to_wire())
            for e in events
        ],
        ignore_conflicts=True,
    )
    begin_hold(hold, [event.key for event in events])
    hold.held = hold.deletes.count()


def begin_hold(hold: DeleteHold, keys: Sequence[str]) -> None:
    """Note some of the keys of held deletes, in a row that the caller saves."""
    if hold.state != HoldState.HELD:
        hold.held_since = clock.from_ms(clock.now_ms())
        hold.decision = hold.decided_by = ""
        hold.decided_at = None
        hold.sample, hold.held = [], 0
        logger.error("deletes wait for a decision: %s", hold)
    hold.sample = list(dict.fromkeys([*hold.sample, *keys]))[:SAMPLE_MAX]


def watch_of(hold: DeleteHold) -> Watch:
    return Watch(
        began_at=hold.window_at,
        deletes=hold.window_deletes,
        is_held=hold.state == HoldState.HELD,
        free_until=hold.free_until,
    )


def save(hold: DeleteHold, watch: Watch, state: HoldState | None = None) -> None:
    hold.window_at, hold.window_deletes = watch.began_at, watch.deletes
    hold.free_until = watch.free_until
    hold.state = state or (HoldState.HELD if watch.is_held else hold.state)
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

    def send(self, parcels: Sequence[Parcel]) -> tuple[int, list[ItemResult]]:
        """Send the events, but park the deletes that are held."""
        held = guarded([parcel.event for parcel in parcels], self._region)
        passing = [parcel for parcel in parcels if _dot(parcel.event) not in held]
        sent_bytes, results = self.inner.send(passing) if passing else (0, [])
        parked = [
            ItemResult(actor=actor, seq=seq, code="parked", reason=REASON) for actor, seq in held
        ]
        return sent_bytes, [*results, *parked]


def _dot(event: ReplicationEvent) -> tuple[int, int]:
    return event.actor, event.seq


def guarded(events: Sequence[ReplicationEvent], region: str) -> set[tuple[int, int]]:
    """Count outgoing deletes; return the dots of those that are held."""
    deletes: dict[str, list[ReplicationEvent]] = {}
    for event in events:
        if event.kind in DELETE_KINDS:
            deletes.setdefault(event.bucket, []).append(event)
    held: set[tuple[int, int]] = set()
    for name, some in deletes.items():
        bucket = selectors.find_bucket(name)
        if bucket is not None:
            held |= commit.run(lambda b=bucket, d=some: _screen_sent(b, d, region))  # type: ignore[misc]
    return held


def _screen_sent(
    bucket: Bucket, deletes: Sequence[ReplicationEvent], region: str
) -> set[tuple[int, int]]:
    limits = limits_of(bucket)
    hold = hold_of(bucket, region, is_outgoing=True)
    now = clock.now()
    watch = core.at(watch_of(hold), limits, now)
    destructive = _destructive_sent(bucket, deletes, since=hlc.pack(int(watch.began_at * 1000)))
    if not limits.count or not destructive:
        return set()
    watch, passes = core.admit(
        watch, len(destructive), limits, now=now, objects=lambda: live(bucket).count()
    )
    if not passes:
        begin_hold(hold, [event.key for event in destructive])
        hold.held += len(destructive)
    save(hold, watch)
    return set() if passes else {_dot(event) for event in destructive}


def _destructive_sent(
    bucket: Bucket, deletes: Sequence[ReplicationEvent], *, since: int
) -> list[ReplicationEvent]:
    """Return the deletes of objects that were not written since a moment."""
    written = ReplicationEventRecord.objects.filter(
        bucket=bucket.name,
        key__in={event.key for event in deletes},
        kind=EventKind.PUT_OBJECT,
        hlc__gt=since,
    )
    fresh = set(written.values_list("key", flat=True))
    return [event for event in deletes if event.key not in fresh]
