"""Keeps what the deletes of a batch remove, in the transaction that applies them."""

from collections.abc import Sequence
from dataclasses import replace
from functools import partial

from django.db.models import QuerySet

from replication.core.events import UNKEPT, EventKind, ReplicationEvent
from replication.core.owed import DELETE_KINDS
from replication.log import entry_conversion
from replication.log.status import member_progress
from replication.regions.agreed import lost_changes, mirror_terms
from replication.regions.agreed.mirror_terms import Mirror
from replication.regions.delete_guard import delete_counts
from replication.regions.kept_deletes import kept_versions, undo_choice, wave_registers
from replication.regions.kept_deletes.core.waves import Wave
from replication.regions.standby import held_changes
from rs3gw.bodies import body_reads
from rs3gw.common import hlc
from rs3gw.common.vector_clock import VectorClock
from rs3gw.storage import clock_shards, key_heads, rows, selectors, short_transactions, versions
from rs3gw.storage.core import write_causes
from rs3gw.storage.core.objects import Entry
from rs3gw.storage.core.siblings import NULL_VERSION, Dot, join
from rs3gw.storage.errors import BodyLost, StorageError
from rs3gw.storage.models import Bucket, ObjectState, ObjectVersion


class Keeper:
    """The deletes of one batch from a mirror's other region."""

    def __init__(self, mirror: Mirror | None) -> None:
        self._mirror = mirror
        # By incarnation; None where the deletes were found to remove nothing.
        self._waves: dict[str, Wave | None] = {}
        self._unreadable: set[str] = set()
        self._unkept: set[Dot] = set()

    def prepare(self, events: Sequence[ReplicationEvent]) -> Sequence[ReplicationEvent]:
        """Find the waves, before the transaction; return the events of other buckets."""
        mirror, deletes = self._mirror, [one for one in events if one.kind in DELETE_KINDS]
        if not deletes or mirror is None or not undo_choice.is_in_effect(mirror):
            return events
        written = {one.key for one in events if one.kind == EventKind.PUT_OBJECT}
        for incarnation, name in {one.bucket_incarnation: one.bucket for one in deletes}.items():
            bucket = selectors.find_bucket(name)
            if bucket is None or not mirror_terms.includes_bucket(mirror, bucket):
                continue
            limits = delete_counts.bucket_limits(bucket)
            if not limits.count and _is_limit_set_here(bucket):
                continue
            own = [one for one in deletes if one.bucket_incarnation == incarnation]
            keys = {one.key for one in own}
            stored = ObjectVersion.objects.filter(bucket=bucket, key__in=keys)
            named = stored.filter(version_id__in={one.version_id for one in own})
            self._unkept |= _of_unknown_versions(own, named)
            self._waves[incarnation] = None
            if keys & written or stored.exclude(state=ObjectState.TOMBSTONE).exists():
                self._unreadable |= fetch_moved_bodies(named)
                kept_versions.ensure_store()
                self._waves[incarnation] = wave_registers.record_arrival(
                    bucket, incarnation, mirror.region, pause_ms=round(limits.window_seconds * 1000)
                )
        return [one for one in events if one.bucket_incarnation not in self._waves]

    def mark_unkept(self, events: list[ReplicationEvent]) -> list[ReplicationEvent]:
        """Ask the members to keep the versions that have reached them, but not this node."""
        if not self._unkept or self._mirror is None:
            return events
        mark = {UNKEPT: self._mirror.region}
        return [
            replace(one, payload={**one.payload, **mark})
            if (one.actor, one.seq) in self._unkept
            else one
            for one in events
        ]

    def keep(self, event: ReplicationEvent, bucket: Bucket) -> bool:
        """Keep what an event deletes; return False if it has to be sent again for that."""
        if event.kind not in DELETE_KINDS or event.bucket_incarnation not in self._waves:
            return True
        wave = self._waves[event.bucket_incarnation]
        delete = entry_conversion.entry_from_event(event, bucket)
        heads = key_heads.read_heads(bucket.pk, event.key, [event.version_id])
        same = [one for one in heads if one.version_id == event.version_id]
        if join(same, versions.sibling_of(delete)).outcome != "applied":
            return True
        # An undo removes and rewrites markers. No such claim keeps an object from being kept.
        is_undo = delete.headers.cause == write_causes.UNDO
        removed = [one for one in same if not one.is_tombstone and not (is_undo and one.is_marker)]
        if wave is None or event.key in self._unreadable:
            return not removed
        for entry in rows.read_entries([one.row_id for one in removed]):
            kept_versions.keep(wave, bucket, entry, delete)
        if delete.is_delete_marker and not is_undo and self._is_new(event, delete):
            shown = [one for one in heads if one.is_latest and not one.is_delete()]
            hides = shown[0].stamp.hlc if shown and not removed else 0
            kept_versions.keep(wave, bucket, delete, delete, hides=hides)
        return True

    def _is_new(self, event: ReplicationEvent, marker: Entry) -> bool:
        """Return False for a marker that comes with the first copy of its bucket."""
        since_ms = self._mirror.covered_since_ms(event.bucket) if self._mirror else 0
        return not entry_conversion.is_copy(event) or hlc.physical_ms(marker.hlc) >= since_ms


def _is_limit_set_here(bucket: Bucket) -> bool:
    """The other region must not be able to turn the keeping off."""
    last = held_changes.setting_write(bucket, delete_counts.SETTING)
    return last is None or lost_changes.was_made_here(last.stamp)


def _of_unknown_versions(
    deletes: Sequence[ReplicationEvent], named: QuerySet[ObjectVersion]
) -> set[Dot]:
    columns = named.values_list("key", "version_id", "actor", "seq", "context")
    known = {
        (key, version_id): VectorClock.from_json(context).with_dot(actor, seq)
        for key, version_id, actor, seq, context in columns
    }

    def is_unknown(delete: ReplicationEvent) -> bool:
        seen = known.get((delete.key, delete.version_id))
        if delete.version_id != NULL_VERSION:
            return seen is None and delete.kind != EventKind.PUT_DELETE_MARKER
        return seen is None or not all(seen.covers(*dot) for dot in delete.context.items())

    return {(one.actor, one.seq) for one in deletes if is_unknown(one)}


def keep_for_member(deletes: Sequence[ReplicationEvent]) -> None:
    """Keep what these deletes remove, because the member that passes them on could not."""

    def keep(keeper: Keeper, event: ReplicationEvent) -> None:
        if bucket := selectors.find_incarnation(event.bucket_incarnation):
            keeper.keep(event, bucket)

    for mirror in mirror_terms.active_mirrors() if member_progress.is_active_member() else ():
        keeper = Keeper(mirror)
        own = [one for one in deletes if one.payload[UNKEPT] == mirror.region]
        own.sort(key=lambda one: clock_shards.shard_of(one.bucket, one.key))
        keeper.prepare(own)
        short_transactions.run_each(own, partial(keep, keeper))
    kept_versions.wake_lanes()


def fetch_moved_bodies(found: QuerySet[ObjectVersion]) -> set[str]:
    """Fetch bodies from storage classes, which drop them; return the keys for which that fails."""
    failed = set()
    moved = found.filter(state=ObjectState.LIVE, headers__has_key="tier")
    for entry in rows.read_entries(list(moved.values_list("pk", flat=True))):
        try:
            body_reads.fetch_tiered_bodies(entry)
        except BodyLost:
            continue
        except StorageError:
            failed.add(entry.key)
    return failed
