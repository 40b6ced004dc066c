"""Deletes events, tombstones and related rows that no node needs any more.

A *tombstone* is the row that records the delete of an object's version. A *lane* is the position up
to which one shard of the event log was sent to one destination.

A tombstone is deleted once it is settled (`core.applied_by_all`), so the object cannot come back.
Writes that have lost to a tombstone, attributes of deleted versions, deleted buckets, old register
values and gaps in the applied ranges are cleaned up too.

An event is deleted when every lane of its shard has passed it, none of its deliveries is open, no
paused rule and no search for missed notifications needs it, every registered member has applied it,
and it is older than the retention. Age alone is never enough. If a destination's backlog grows too
large, `enforce_limits` drops it: a member is evicted, and a remote region gets a full copy when it
returns.
"""

import json
import logging
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from datetime import datetime, timedelta
from functools import partial
from typing import NamedTuple

from django.conf import settings
from django.db.models import Count, F, Min, Q, QuerySet

from cluster import selectors as cluster_selectors
from cluster.core.node import Liveness
from replication.core.setting_table import LASTING_SETTINGS
from replication.log import (
    bucket_owners,
    bucket_state,
    event_log,
    notification_hooks,
    register_store,
    registers,
)
from replication.log.core.applied_by_all import (
    BacklogLimits,
    CommonProgress,
    collectable_siblings,
    exceeded_limit,
    remote_writers,
    writes_that_lost_to_a_delete,
)
from replication.log.receiving.applied_events import close_gap
from replication.log.registers import REVISIONS_KEPT
from replication.log.sending import lanes, paused_rules
from replication.log.status import failures, member_progress, selectors
from replication.log.status.member_progress import RegionProgress
from replication.log.status.selectors import LaneStatus
from replication.models import (
    AppliedActor,
    BucketFarewell,
    Delivery,
    DeliveryState,
    DestinationKind,
    Lane,
    LaneState,
    MemberFrontier,
    ReplicationEventRecord,
    SkippedEvent,
    UpkeepCount,
)
from replication.models.register import Register, RegisterRevision
from replication.repair import eviction, orphaned_attributes
from replication.repair.anti_entropy import index_sums
from rs3gw.common import clock, database, hlc, process_state
from rs3gw.common.vector_clock import VectorClock
from rs3gw.storage import (
    bucket_rows,
    commit,
    conflict_strategies,
    conflicts,
    key_heads,
    rows,
    short_transactions,
    versions,
)
from rs3gw.storage.core.copy_wanted import STAND_IN, decided_hlc
from rs3gw.storage.core.siblings import Sibling, Stamp
from rs3gw.storage.errors import EntryDamaged
from rs3gw.storage.models import (
    Bucket,
    BucketState,
    ClockShard,
    ObjectVersion,
)

logger = logging.getLogger(__name__)
BATCH_ROWS = 200
TOMBSTONES_SCANNED_MAX = 20_000
BUCKETS_MAX = 500
_TOMBSTONES = (
    "SELECT id, bucket_id, key, version_id, actor, seq, hlc, context "  # noqa: S608
    "FROM storage_objectversion "
    f"WHERE state = 'tombstone' AND hlc < %s AND \"placing\" %% {STAND_IN} / 2 < %s "
    "AND hlc >= %s AND (hlc > %s OR id > %s) "
    "ORDER BY hlc, id LIMIT %s"
)
# The versions of some tombstones, given by their row ids, that also have a value of another kind.
_BESIDE_A_WRITE = (
    "SELECT bucket_id, key, version_id FROM storage_objectversion t WHERE EXISTS ("
    "SELECT 1 FROM storage_objectversion v WHERE v.bucket_id = t.bucket_id AND v.key = t.key "
    "AND v.version_id = t.version_id AND v.state <> 'tombstone') AND id IN"
)
# The plus makes SQLite use the index of the times, and so leave the young events unread.
_LAST_OLD = (
    "SELECT +shard, MAX(position) FROM replication_replicationeventrecord "
    "WHERE created_at < %s GROUP BY 1"
)
# Where the last run stopped: (hlc, row id).
_cursor: list[tuple[int, int]] = [(-1, 0)]
ENTRIES_PER_BATCH = 500
EVENTS_PER_BATCH = 500
OPEN_STATES = (DeliveryState.RETRY, DeliveryState.PARKED)
SKIPS_KEPT = timedelta(days=30)
# For up to this long after this node's start, no member is evicted for the age of its backlog.
START_GRACE_SECONDS = 3600


class _TombstoneRow(NamedTuple):
    """A row of the query `_TOMBSTONES`. `context` is the tombstone's vector clock, as JSON."""

    id: int
    bucket_id: int
    key: str
    version_id: str
    actor: int
    seq: int
    hlc: int
    context: str


@process_state.on_reset
def _reset_cursor() -> None:
    _cursor[0] = (-1, 0)


def purge_tombstones() -> int:
    """Delete settled tombstones that are old enough; return how many."""
    region = member_progress.region_progress()
    if region.blocked_because:
        logger.debug("tombstones cannot be cleaned up: %s", region.blocked_because)
        return 0
    age_ms = int(settings.RS3GW_TOMBSTONE_MIN_AGE_SECONDS * 1000)
    before = hlc.pack(clock.now_ms() - age_ms) if age_ms else 2**62
    removed = _purge_stable_tombstones(region.common, before)
    record_purged_rows("tombstones", removed)
    return removed


def is_tombstone_scan_open() -> bool:
    """Return whether `purge_tombstones` has stopped before the last tombstone."""
    return _cursor[0] != (-1, 0)


def _purge_stable_tombstones(common: CommonProgress, before: int) -> int:
    removed = checked = 0
    while checked < TOMBSTONES_SCANNED_MAX:
        at_hlc, at_id = _cursor[0]
        found = database.fetch_all(_TOMBSTONES, (before, before, at_hlc, at_hlc, at_id, BATCH_ROWS))
        page = list(map(_TombstoneRow._make, found))
        settled = [
            row
            for row in _without_awaited_keys(page)
            if common.is_settled(_tombstone_from_row(row))
        ]
        places = sorted({(row.bucket_id, row.key, row.version_id) for row in settled})
        removed += _purge_versions(places, common, before)
        _purge_losing_writes([row.id for row in page], common, before)
        checked += len(page)
        _cursor[0] = (page[-1].hlc, page[-1].id) if len(page) == BATCH_ROWS else (-1, 0)
        if len(page) < BATCH_ROWS:
            break
    return removed


def _tombstone_from_row(row: _TombstoneRow) -> Sibling:
    actor, seq, stamp = (int(str(number)) for number in (row.actor, row.seq, row.hlc))
    context = VectorClock.from_json(json.loads(str(row.context)))
    return Sibling(Stamp(actor, seq, stamp), context, is_tombstone=True)


def _without_awaited_keys(page: Sequence[_TombstoneRow]) -> list[_TombstoneRow]:
    """Leave out the tombstones that keep an import from bringing their keys back."""
    if not page:
        return []
    buckets = Bucket.objects.filter(pk__in={row.bucket_id for row in page})
    names = dict(buckets.values_list("pk", "name"))
    keys = [(names.get(row.bucket_id, ""), row.key) for row in page]
    awaited = selectors.keys_awaiting_import(keys)
    return [row for row, key in zip(page, keys, strict=True) if key not in awaited]


def _purge_versions(
    places: Sequence[tuple[int, str, str]], common: CommonProgress, before: int
) -> int:
    def may_go(sibling: Sibling) -> bool:
        return _is_older(sibling, before) and common.is_settled(sibling)

    def forget(place: tuple[int, str, str]) -> int:
        bucket_id, key, version_id = place
        pick = conflict_strategies.winner_picker(bucket_id)
        # A damaged row keeps its own key from being cleaned up, but not the other keys.
        with suppress(EntryDamaged):
            return versions.purge_values(
                bucket_id,
                key,
                version_id,
                lambda values: collectable_siblings(values, may_go, pick),
            )
        return 0

    return sum(short_transactions.run_each(places, forget))


def _is_older(sibling: Sibling, before: int) -> bool:
    """Return whether a value is older than a time; a removed copy counts from its removal."""
    return max(sibling.stamp.hlc, decided_hlc(sibling.placing)) < before


def _purge_losing_writes(tombstone_ids: Sequence[int], common: CommonProgress, before: int) -> None:
    """Remove the writes that have lost to these tombstones, which ends their conflicts."""

    def choose(bucket_id: int, values: Sequence[Sibling]) -> Sequence[Sibling]:
        logged = event_log.logged_dots(value.row_dot for value in values)
        return writes_that_lost_to_a_delete(
            values,
            lambda value: _is_older(value, before) and common.has_spread(value.row_dot, logged),
            conflict_strategies.winner_picker(bucket_id),
        )

    for bucket_id, key, version_id in database.fetch_where_in(_BESIDE_A_WRITE, (), tombstone_ids):
        losers_among = partial(choose, bucket_id)
        # A damaged row keeps its own key from being cleaned up, but not the other keys.
        with suppress(EntryDamaged):
            # Look before committing, because a commit without changes also writes to the disk.
            if losers_among(key_heads.read_version(bucket_id, key, version_id)):
                commit.run(partial(versions.purge_values, bucket_id, key, version_id, losers_among))


def purge_obsolete_rows() -> None:
    """Delete obsolete rows other than object versions; runs periodically."""
    eviction.end_obsolete_evictions()
    member_progress.forget_former_members()
    region = member_progress.region_progress()
    _close_remote_gaps(region)
    if not region.blocked_because:
        record_purged_rows("buckets", _purge_buckets(region.common))
    record_purged_rows("attributes", orphaned_attributes.purge_page()[1])
    record_purged_rows("revisions", _purge_revisions())
    retention = timedelta(seconds=settings.RS3GW_EVENT_RETENTION_SECONDS)
    record_purged_rows("deliveries", _purge_deliveries(clock.utcnow() - retention))


def record_purged_rows(name: str, removed: int) -> None:
    """Add to how many rows of a kind were deleted."""
    if removed:
        UpkeepCount.objects.get_or_create(name=name)
        UpkeepCount.objects.filter(name=name).update(removed=F("removed") + removed)


def _close_remote_gaps(region: RegionProgress) -> None:
    """Close the gaps in the applied ranges of remote writers that will never be filled."""
    reported = [one for one in region.others.values() if one is not None]
    remote = remote_writers([member_progress.own_progress(), *reported])
    for actor in remote:
        through = max(one.settled.get(actor, 0) for one in reported) if reported else 0
        row, _ = AppliedActor.objects.get_or_create(actor=actor)
        if not row.is_remote or row.settled < through:
            AppliedActor.objects.filter(actor=actor).update(
                is_remote=True, settled=max(row.settled, through)
            )
        closed = region.common.settled.get(actor, 0)
        if not region.common.silent and row.frontier < closed:
            commit.run(partial(close_gap, actor, 1, closed))


def _purge_revisions() -> int:
    """Keep the newest values of each register."""
    crowded = (
        RegisterRevision.objects.exclude(pk__in=register_store.permanent_revisions().values("pk"))
        .values("register")
        .annotate(total=Count("pk"))
        .filter(total__gt=REVISIONS_KEPT)
        .values_list("register", flat=True)
    )
    removed = 0
    for register_id in list(crowded):
        kept = RegisterRevision.objects.filter(register=register_id).order_by("-pk")
        oldest = kept.values_list("pk", flat=True)[REVISIONS_KEPT - 1]
        # The deletion of an account, a key or the like tells it from a later one of its name.
        older = kept.filter(pk__lt=oldest).exclude(
            register__scope__in=register_store.merged_scopes(), is_deleted=True
        )
        removed += older.delete()[0]
    return removed


def _purge_deliveries(before: datetime) -> int:
    done = Delivery.objects.filter(state=DeliveryState.DONE, settled_at__lt=before)
    return short_transactions.delete_in_batches(done)


def _purge_buckets(common: CommonProgress) -> int:
    """Delete buckets that were deleted everywhere and that no event can name any more.

    This takes two steps: first everyone must have what is known here, including the delete; then
    everyone must have all that was written until then.
    """
    here = {a: seq for a, seq in selectors.frontiers().items() if a in common.settled}
    deleted = Bucket.objects.filter(state=BucketState.DELETED, delete_hlc__isnull=False)
    removed = 0
    for bucket in deleted.order_by("pk")[:BUCKETS_MAX]:
        # Stored before 0.5.0: a deleted bucket may still have objects whose deletes came later.
        if bucket_rows.live_versions(bucket).exists():
            commit.run(partial(bucket_state.recompute_bucket_rows, bucket_state.base_name(bucket)))
        step, is_new = BucketFarewell.objects.get_or_create(
            bucket_id=bucket.pk, defaults={"mark": here}
        )
        reached = not is_new and common.has_reached(
            {int(actor): int(seq) for actor, seq in step.mark.items()}
        )
        if not reached or _may_still_be_referenced(bucket):
            continue
        if not step.is_last:
            BucketFarewell.objects.filter(pk=step.pk).update(mark=here, is_last=True)
            continue
        while commit.run(partial(_remove_entries, bucket, ENTRIES_PER_BATCH)) == ENTRIES_PER_BATCH:
            pass
        # Taking entries out of the sums of the index needs the row of their bucket.
        if index_sums.apply_pending_changes():
            removed += commit.run(partial(_remove_bucket, bucket))
    return removed


def _may_still_be_referenced(bucket: Bucket) -> bool:
    """Return whether a region, a setting or a renamed bucket may still refer to the bucket."""
    if registers.settings_of(bucket).exists(name__in=LASTING_SETTINGS):
        return True
    name = bucket_state.base_name(bucket)
    is_remote = bucket.region != settings.RS3GW_REGION
    renamed = Bucket.objects.filter(state=BucketState.RENAMED, name__startswith=name)
    return is_remote or bucket_owners.is_name_referenced(name) or renamed.exists()


def _remove_entries(bucket: Bucket, limit: int | None = None) -> int | None:
    """Lock a deleted bucket and delete entries; return how many, or None if it is in use again."""
    locked = Bucket.objects.select_for_update().filter(pk=bucket.pk, state=BucketState.DELETED)
    if not locked.exists():
        return None
    ids = list(ObjectVersion.objects.filter(bucket=bucket).values_list("pk", flat=True)[:limit])
    rows.delete_versions(ids)
    return len(ids)


def _remove_bucket(bucket: Bucket) -> int:
    name = bucket_state.base_name(bucket)
    if _remove_entries(bucket) is None:
        return 0
    conflicts.delete_bucket_records(bucket)
    BucketFarewell.objects.filter(pk=bucket.pk).delete()
    Register.objects.filter(scope=f"bucket:{bucket.incarnation}").delete()
    bucket.delete()
    bucket_state.recompute_bucket_rows(name)
    return 1


def trim_log(*, before: datetime) -> int:
    """Delete delivered events created before `before`; return how many.

    A node that was removed or has not joined yet deletes nothing: it does not know who will need
    its events.
    """
    snapshot = cluster_selectors.read_fresh_snapshot()
    if snapshot.own_removal is not None or not snapshot.own.is_member:
        return 0
    active = Lane.objects.exclude(state=LaneState.RESYNC)
    cursors = dict(
        active.values("shard").annotate(least=Min("cursor")).values_list("shard", "least")
    )
    for shard, floor in paused_rules.retention_floors().items():
        cursors[shard] = min(cursors.get(shard, floor), floor)
    stable = member_progress.region_progress().common.stable
    deleted, last_old = 0, {row[0]: row[1] for row in database.fetch_all(_LAST_OLD, (before,))}
    for shard, actor in list(ClockShard.objects.values_list("shard", "actor")):
        # For events of remote regions that this node passes on, only the lanes count: a remote
        # writer sends this region only some of its events, so its frontiers have gaps.
        applied = Q(seq__lte=stable.get(actor, 0)) | ~Q(actor=actor)
        events = ReplicationEventRecord.objects.filter(applied, shard=shard, created_at__lt=before)
        last = last_old.get(shard, -1)
        events = events.filter(position__lte=min(last, cursors.get(shard, last)))
        open_ids = Delivery.objects.filter(
            state__in=OPEN_STATES, lane__in=active.filter(shard=shard)
        ).values("event_id")
        deleted += _delete_events(events.exclude(pk__in=open_ids))
    _purge_skipped_events()
    return deleted


def _delete_events(events: QuerySet[ReplicationEventRecord]) -> int:
    deleted = 0
    while True:
        # Read for each batch, because a rule may arrive meanwhile.
        unscanned = notification_hooks.unscanned_rows()
        unneeded = events.exclude(pk__range=unscanned) if unscanned else events
        ids = list(unneeded.values_list("pk", flat=True)[:EVENTS_PER_BATCH])
        if ids:
            commit.run(ReplicationEventRecord.objects.filter(pk__in=ids).delete)
        deleted += len(ids)
        if len(ids) < EVENTS_PER_BATCH:
            return deleted


def _purge_skipped_events() -> None:
    """Delete the records of gaps that everyone concerned has closed."""
    reported = {row.node_id: row.frontiers for row in MemberFrontier.objects.all()}
    for row in SkippedEvent.objects.all():
        wanted = [row.destination] if row.destination else list(reported)
        closed = all(reported.get(name, {}).get(str(row.actor), 0) >= row.high for name in wanted)
        if (closed and wanted) or row.created_at < clock.utcnow() - SKIPS_KEPT:
            row.delete()


def has_backlog() -> bool:
    """Return whether changes wait, which may exceed a limit by their age alone."""
    if lanes.has_pending_events() or paused_rules.retention_floors():
        return True
    return any(status.pending for status in selectors.lanes_overview(counts_all=True))


def enforce_limits() -> None:
    """Evict or resync destinations whose backlog exceeds the limits."""
    for row in MemberFrontier.objects.all():
        lanes.confirm_frontiers(row.node_id, {int(a): seq for a, seq in row.frontiers.items()})
    statuses = selectors.lanes_overview(counts_all=True)
    links: dict[tuple[str, str], list[LaneStatus]] = {}
    for status in statuses:
        lane = status.lane
        links.setdefault((lane.destination_kind, lane.destination), []).append(status)
    for (kind, destination), link in links.items():
        reason = _exceeded_limit(kind, link)
        if kind == DestinationKind.MEMBER:
            _evict_if_needed(destination, reason)
        elif reason:
            _stop_for_resync(destination, reason)
    paused_rules.enforce_limits()


def _exceeded_limit(kind: str, link: Sequence[LaneStatus]) -> str:
    prefix = "RS3GW_OUTBOX_MAX" if kind == DestinationKind.MEMBER else "RS3GW_REGION_OUTBOX_MAX"
    limits = BacklogLimits(
        events=getattr(settings, f"{prefix}_EVENTS"),
        size_bytes=getattr(settings, f"{prefix}_BYTES"),
        age_seconds=getattr(settings, f"{prefix}_AGE_SECONDS"),
    )
    # One refused bucket must not stop the link for all others.
    refused = failures.refused_counts()
    events = sum(status.pending + status.retrying + status.parked for status in link)
    if kind == DestinationKind.MEMBER and _has_just_started(limits):
        limits = replace(limits, age_seconds=0)
    return exceeded_limit(
        limits,
        events=events - sum(refused.get(status.lane.pk, 0) for status in link),
        size_bytes=sum(status.pending_bytes for status in link),
        age_seconds=max(status.waiting_seconds for status in link),
    )


def _has_just_started(limits: BacklogLimits) -> bool:
    """Return whether this node's state in the cluster has changed recently, as it does at a start.

    Old changes may then have waited because this node was down, and not because their receiver was.
    """
    grace = timedelta(seconds=min(START_GRACE_SECONDS, limits.age_seconds))
    latest = cluster_selectors.transitions(cluster_selectors.self_info().node_id, limit=1)
    return any(clock.utcnow() - one.created_at < grace for one in latest)


def _evict_if_needed(node_id: str, reason: str) -> None:
    node = cluster_selectors.member(node_id)
    if node is None:
        return
    reported = MemberFrontier.objects.filter(
        node_id=node_id, actor=node.actor, incarnation=node.incarnation
    ).first()
    if reported is None and node.liveness == Liveness.ALIVE:
        # Its lanes have just started at the oldest event, and it has not reported its progress yet.
        return
    reason = reason or _needs_trimmed_events(reported)
    if reason:
        eviction.evict_by_limit(node, reason)


def _needs_trimmed_events(reported: MemberFrontier | None) -> str:
    """Return the reason if a member needs events that were trimmed from the log, else ""."""
    if reported is None:
        return ""
    frontiers: Mapping[str, int] = reported.frontiers
    own = member_progress.own_progress()
    skipped = {(row.actor, row.low) for row in SkippedEvent.objects.all()}
    for writer in own.writers:
        known = frontiers.get(str(writer), 0)
        if known < own.settled[writer] and (writer, known + 1) not in skipped:
            return (
                f"it is missing this node's changes after number {known}, which are no longer kept"
            )
    return ""


def _stop_for_resync(name: str, reason: str) -> None:
    link = Lane.objects.filter(destination_kind=DestinationKind.REGION, destination=name)
    changed = link.exclude(state=LaneState.RESYNC).update(
        state=LaneState.RESYNC,
        last_error=f"needs a new copy: {reason}",
        last_error_at=clock.utcnow(),
    )
    if changed:
        logger.error("region %s needs a new copy: %s", name, reason)
