"""Applies the creations and deletions of buckets, so that all nodes end with the same bucket rows.

Nodes create and delete buckets concurrently, and learn of each other's changes in any order. So a
`Bucket` row stands for one generation of a name, from one creation to its deletion, and is
identified by its incarnation, a UUID. The generations with the same name and owner form one bucket,
or family. Its home (or primary) row has the objects, and the other rows are aliases of it. If two
owners have created the same name, one bucket loses the name and is renamed.

A deletion carries a causal context, `seen`: a vector clock of the changes that the deleting node
knew. Only those changes are deleted with the bucket. Whenever the facts about a name change,
`recompute_bucket_rows` derives the rows anew, by the rules in `replication.log.core.bucket_names`.
A row's `create_seq` is 0 while only the deletion of its generation has arrived.
"""

from collections.abc import Iterable, Mapping, Sequence
from copy import copy
from dataclasses import dataclass
from functools import partial
from uuid import UUID

from django.conf import settings
from django.db import connection
from django.db.models import F, Q

from cluster import selectors as cluster_selectors
from replication.core.events import ReplicationEvent
from replication.core.setting_table import SETTINGS
from replication.log import registers, write_holds
from replication.log.core.bucket_names import (
    BucketFamily,
    BucketGeneration,
    FamilyState,
    bucket_delete_context,
    conflict_name,
    conflict_name_range,
    group_into_families,
)
from replication.log.status import selectors
from replication.models import AppliedActor
from rs3gw.common import clock, hlc
from rs3gw.common.database import fetch_all, fetch_one
from rs3gw.common.vector_clock import VectorClock
from rs3gw.storage import bucket_rows, commit
from rs3gw.storage import selectors as storage_selectors
from rs3gw.storage.core.bucket_name_rules import INTERNAL_BUCKET
from rs3gw.storage.core.objects import NULL_VERSION
from rs3gw.storage.core.siblings import Stamp
from rs3gw.storage.models import Bucket, BucketState

_HAS_EARLIER = (
    "SELECT 1 FROM storage_bucket b JOIN storage_bucket earlier "
    "ON earlier.name = b.name AND earlier.delete_hlc < b.create_hlc WHERE b.incarnation = %s"
)
_HAS_ALIAS = "SELECT 1 FROM storage_bucket WHERE alias_of_id = %s"
_OTHER_INCARNATIONS = (
    "SELECT other.incarnation FROM storage_bucket b JOIN storage_bucket other "
    "ON other.name = b.name AND other.owner = b.owner AND other.id <> b.id WHERE b.incarnation = %s"
)
_IS_NAME_USED = (
    "SELECT 1 FROM storage_bucket WHERE name = %s "
    "UNION ALL SELECT 1 FROM storage_bucket WHERE name BETWEEN %s AND %s "
    "UNION ALL SELECT 1 FROM replication_register WHERE scope = %s"
)
_LOCK_NAME = "SELECT pg_advisory_xact_lock(hashtext('bucket'), hashtext(%s))"
# The creation stamp of a generation whose creation has not arrived yet.
_UNKNOWN = Stamp(0, 0, 0)
# The bits of a writer's ID that number the shard of the log. The other bits identify the node.
SHARD_MASK = 0xFF
_SERVED = frozenset({FamilyState.LIVE, FamilyState.DELETE_CONFLICT})
# In these states, an object that comes or goes may change whether the bucket is served.
_STATES_DEPENDING_ON_OBJECTS = frozenset(
    {BucketState.DELETED, BucketState.DELETE_CONFLICT, BucketState.RENAMED}
)


@dataclass(frozen=True, slots=True)
class ResolvedBucket:
    """The row that stores an incarnation's objects, and the changes deleted with the bucket."""

    bucket: Bucket
    seen: VectorClock

    def is_covered_by_delete(self, event: ReplicationEvent) -> bool:
        """Return whether an event was known to a deletion of the bucket, and so is deleted too."""
        return self.seen.covers(event.actor, event.seq)

    def depends_on_objects(self) -> bool:
        """Return whether adding or removing an object may change whether the bucket is served."""
        return self.bucket.state in _STATES_DEPENDING_ON_OBJECTS

    def purge_tombstones(self) -> None:
        """Remove the tombstones of a deleted bucket, which would hide the versions that return."""
        if self.bucket.state == BucketState.DELETED:
            bucket_rows.purge_versions(self.bucket, self.seen)


def apply_create(*, name: str, incarnation: str, owner: str, region: str, stamp: Stamp) -> Bucket:
    """Apply the creation of a bucket, made on this or another node, and return its home row."""
    row = _find_generation_or_lock_name(name, incarnation)
    if row is None and stamp.seq and name != INTERNAL_BUCKET and _is_unused_name(name, incarnation):
        return _insert_first_generation(name, incarnation, owner, region, stamp)
    if row is None:
        _insert_generation(name, incarnation, owner, region, stamp)
    elif row.create_seq == 0 and stamp.seq:
        row.name, row.owner, row.region = _base_name(name, incarnation), owner, region
        row.create_actor, row.create_seq = stamp.actor, stamp.seq
        row.create_hlc, row.created_at = stamp.hlc, clock.from_ms(hlc.physical_ms(stamp.hlc))
        row.save()
    else:
        return _load_primary_row(incarnation) if row.alias_of_id else row
    recompute_bucket_rows(_base_name(name, incarnation))
    return _load_primary_row(incarnation)


def _find_generation_or_lock_name(name: str, incarnation: str) -> Bucket | None:
    """Return an incarnation's row. If there is none, lock the name and return None.

    The lock lets only this transaction insert the row. It is needed because every batch with a
    change in a new bucket creates the bucket, and PostgreSQL runs batches side by side.
    """
    row = storage_selectors.find_exact_incarnation(incarnation)
    if row is None and connection.vendor == "postgresql":
        _lock_name(_base_name(name, incarnation))
        row = storage_selectors.find_exact_incarnation(incarnation)
    return row


def _lock_name(name: str) -> None:
    """Lock a bucket name until the transaction ends. SQLite needs no lock, having one writer.

    The locks of the log's shards are not enough, because a change in any shard may recompute a
    name.
    """
    if connection.vendor == "postgresql":
        fetch_one(_LOCK_NAME, (name,))


def _is_unused_name(name: str, incarnation: str) -> bool:
    """Return whether no generation and no setting is known, so that nothing has to be merged."""
    values = (name, *conflict_name_range(name), f"bucket:{incarnation}")
    return name == _base_name(name, incarnation) and fetch_one(_IS_NAME_USED, values) is None


def _insert_first_generation(
    name: str, incarnation: str, owner: str, region: str, stamp: Stamp
) -> Bucket:
    """Insert the row of a bucket whose name was never used, so that nothing is recomputed."""
    bucket = bucket_rows.insert_bucket(
        name=name, incarnation=UUID(incarnation), owner=owner, region=region, stamp=stamp
    )
    write_holds.update_bucket(bucket, owner)
    return bucket


def create_from_record(incarnation: str, record: Mapping[str, object]) -> None:
    """Apply the creation of a bucket as `event_transport.creation_record` describes it."""
    apply_create(
        name=str(record["name"]),
        incarnation=incarnation,
        owner=str(record["owner"]),
        region=str(record["region"]),
        stamp=Stamp(*(int(str(record[field])) for field in ("actor", "seq", "hlc"))),
    )


def mark_deleted(bucket: Bucket, *, stamp: Stamp, seen: VectorClock) -> list[str]:
    """Delete a bucket that is empty here; return the incarnations that are deleted with it."""
    group = [bucket, *Bucket.objects.filter(alias_of=bucket)]
    for generation in group:
        _record_delete(generation, stamp.hlc, seen)
    recompute_bucket_rows(base_name(bucket))
    return sorted(str(generation.incarnation) for generation in group)


def delete_context(history: VectorClock, fetched: Mapping[int, int]) -> VectorClock | None:
    """Return the causal context with which to delete a bucket; None if changes are still missing.

    Args:
        history: The changes that the bucket's rows here have seen.
        fetched: For each writer, the number up to which this bucket's changes were fetched
            directly, ahead of normal replication.
    """
    frontiers = selectors.frontiers()
    members = {node.actor for node in cluster_selectors.members()}
    of_members = {
        a: max(frontiers.get(a, 0), fetched.get(a, 0))
        for a in history
        if a & ~SHARD_MASK in members
    }
    return bucket_delete_context([history], of_members)


def apply_delete(event: ReplicationEvent, incarnations: Sequence[str], seen: VectorClock) -> None:
    """Apply another node's deletion of a bucket, whose causal context is `seen`."""
    names: set[str] = set()
    for incarnation in incarnations:
        row = _find_generation_or_lock_name(event.bucket, incarnation)
        if row is None:
            # The delete arrived before the create. The row makes late events find a deleted bucket.
            row = _insert_generation(event.bucket, incarnation, "", event.origin_region, _UNKNOWN)
        _record_delete(row, event.hlc, seen)
        names.add(base_name(row))
    for name in names:
        recompute_bucket_rows(name)


def apply_delete_from_snapshot(incarnation: str, hlc: int, seen: VectorClock) -> None:
    """Apply a bucket's deletion that was copied from another node's state, without an event."""
    bucket = Bucket.objects.get(incarnation=incarnation)
    _record_delete(bucket, hlc, seen)
    recompute_bucket_rows(base_name(bucket))


def resolve_bucket(
    event: ReplicationEvent, record: Mapping[str, object] | None
) -> ResolvedBucket | None:
    """Return the bucket of an object event, creating it if needed; None if it is unknown.

    If it `depends_on_objects`, call `recompute_bucket_rows` on its `base_name` after each event.
    """
    generation = storage_selectors.find_exact_incarnation(event.bucket_incarnation, only=True)
    if generation is not None:
        return ResolvedBucket(generation, VectorClock.from_json(generation.delete_context))
    row = Bucket.objects.filter(incarnation=event.bucket_incarnation).first()
    if row is None or row.create_seq == 0:
        if record is None:
            return None
        create_from_record(event.bucket_incarnation, record)
    return find_known_bucket(event.bucket_incarnation)


def find_known_bucket(incarnation: str) -> ResolvedBucket | None:
    """Return the bucket of an incarnation, None if it is unknown; changes nothing."""
    generation = Bucket.objects.select_related("alias_of").filter(incarnation=incarnation).first()
    if generation is None:
        return None
    home = primary_row(generation)
    return ResolvedBucket(
        home, _merged_delete_context([home, *Bucket.objects.filter(alias_of=home)])
    )


def earlier_delete_context(incarnation: str) -> VectorClock:
    """Return this region's changes that were deleted with earlier buckets of the same name."""
    # Each batch to another region asks, and few names had an earlier bucket.
    if fetch_one(_HAS_EARLIER, (UUID(incarnation).hex,)) is None:
        return VectorClock()
    generation = storage_selectors.find_exact_incarnation(incarnation)
    if generation is None or generation.delete_hlc is not None:
        return VectorClock()
    seen = _merged_delete_context(
        Bucket.objects.filter(name=generation.name, delete_hlc__lt=generation.create_hlc)
    )
    remote = AppliedActor.objects.filter(actor__in=list(seen), is_remote=True)
    others = set(remote.values_list("actor", flat=True))
    return VectorClock({actor: seq for actor, seq in seen.items() if actor not in others})


def _merged_delete_context(rows: Iterable[Bucket]) -> VectorClock:
    """Return the union of the changes that the deletions of these generations have seen."""
    seen = VectorClock()
    for generation in rows:
        seen = seen.merge(VectorClock.from_json(generation.delete_context))
    return seen


class BucketResolver:
    """Finds the bucket for each event of a batch, with a cache.

    A bucket that is unknown here is created from `records`, the descriptions that came with the
    batch.
    """

    def __init__(self, records: Mapping[str, Mapping[str, object]]) -> None:
        self._records = records
        self._known: dict[str, ResolvedBucket] = {}
        # The buckets that were found and have notification rules, by incarnation.
        self.notifying: dict[str, Bucket] = {}

    def find(self, event: ReplicationEvent) -> ResolvedBucket | None:
        """Return the bucket of an event, None if the event is too late or the bucket unknown."""
        incarnation = event.bucket_incarnation
        place = self._known.get(incarnation)
        if place is None:
            place = resolve_bucket(event, self._records.get(incarnation))
            if place is None:
                return None
            # It may have been merged with others of its name.
            name = place.bucket.name
            self._known = {i: p for i, p in self._known.items() if p.bucket.name != name}
            self._known[incarnation] = place
            if place.bucket.notification:
                self.notifying[incarnation] = place.bucket
        return None if place.is_covered_by_delete(event) else place

    def recompute_if_needed(self, place: ResolvedBucket) -> None:
        """Recompute a bucket after an object changed, if that may change whether it is served."""
        if place.depends_on_objects():
            recompute_bucket_rows(base_name(place.bucket))
            self.clear_cache()

    def clear_cache(self) -> None:
        """Clear the cache, because one of the buckets has changed."""
        self._known.clear()


def generations(bucket: Bucket) -> list[Bucket]:
    """Return all generations of a bucket, deleted ones too."""
    # Each batch from another region asks, and most buckets have one generation.
    if fetch_one(_HAS_ALIAS, (bucket.pk,)) is None:
        return [bucket]
    return list(Bucket.objects.filter(Q(pk=bucket.pk) | Q(alias_of=bucket)))


def undeleted_generations(bucket: Bucket) -> list[Bucket]:
    """Return the generations of a bucket that were not deleted; their settings are the bucket's."""
    found = Bucket.objects.filter(Q(pk=bucket.pk) | Q(alias_of=bucket))
    return [generation for generation in found if generation.delete_hlc is None] or [bucket]


def other_incarnations(incarnation: str) -> list[str]:
    """Return the other incarnations of a bucket's name and owner, deleted ones too."""
    found = fetch_all(_OTHER_INCARNATIONS, (UUID(incarnation).hex,))
    return sorted(str(UUID(str(one))) for (one,) in found)


def is_deleted(incarnation: str) -> bool:
    """Return whether an incarnation was deleted and is no longer served."""
    generation = storage_selectors.find_exact_incarnation(incarnation)
    return bool(generation and generation.delete_hlc and generation.state == BucketState.DELETED)


def restore_bucket_names() -> None:
    """Restore the bucket names that releases before 1901a5e7 gave to copies from other regions."""
    own = settings.RS3GW_REGION
    for hidden in Bucket.objects.filter(state=BucketState.RENAMED, region=own):
        holder = storage_selectors.find_bucket(base_name(hidden))
        if holder is not None and all(one.region != own for one in generations(holder)):
            commit.run(partial(recompute_bucket_rows, holder.name))


def served_since_hlc(bucket: Bucket) -> int:
    """Return when a bucket was created or, if it outlived its deletion, when it was deleted."""
    return min(
        generation.delete_hlc or generation.create_hlc
        for generation in undeleted_generations(bucket)
    )


def recompute_bucket_rows(name: str) -> None:
    """Recompute the bucket rows of a name from all its known generations."""
    _lock_name(name)
    similar = Bucket.objects.filter(Q(name=name) | Q(name__range=conflict_name_range(name)))
    rows = {str(row.incarnation): row for row in similar if base_name(row) == name}
    known = [_generation_from_row(row, name) for row in rows.values()]
    with_objects = [
        (name, one.owner)
        for one in group_into_families(known, ())
        if _merge_into_primary_row(one, rows)
    ]
    # Rows that lose the name go first: two rows must never be served under one name.
    for family in sorted(
        group_into_families(known, with_objects), key=lambda f: f.standing in _SERVED
    ):
        _save_family_rows(family, rows, name)


def _merge_into_primary_row(family: BucketFamily, rows: Mapping[str, Bucket]) -> bool:
    """Move the objects of a bucket to its home row; return whether readers see any.

    What its deletes had seen is removed, except for tombstones in rows that are not served.
    """
    home = rows[family.home]
    for incarnation in family.incarnations:
        if incarnation != family.home:
            bucket_rows.move_versions(rows[incarnation], home, but=family.seen)
            _purge_leftover_objects(rows[incarnation], family.seen)
    is_alive = not home.delete_hlc
    if not is_alive and not bucket_rows.has_objects_beyond_clock(home, family.seen):
        _purge_leftover_objects(home, family.seen)
        return False
    if family.seen:
        bucket_rows.purge_versions(home, family.seen)
    # Older versions count too, but not values that lost against a concurrent write.
    live = bucket_rows.live_versions(home)
    return live.filter(Q(is_latest=True) | ~Q(version_id=NULL_VERSION)).exists()


def _purge_leftover_objects(deleted: Bucket, seen: VectorClock) -> None:
    """Remove the versions covered by `seen` from a bucket row that is no longer served.

    A bucket's deletion may overtake the deletes of its objects, and its row may stay for ever.
    """
    if bucket_rows.live_versions(deleted).exists():
        bucket_rows.purge_versions(deleted, seen)


def _save_family_rows(family: BucketFamily, rows: Mapping[str, Bucket], name: str) -> None:
    """Store the name, state and settings of a bucket's home row, and make the others aliases."""
    home = rows[family.home]
    for incarnation in family.incarnations:
        if incarnation != family.home:
            Bucket.objects.filter(incarnation=incarnation).update(
                name=name, state=BucketState.DELETED, alias_of=home
            )
    undeleted = [
        generation for generation in family.incarnations if not rows[generation].delete_hlc
    ]
    shown_name = family.name if family.standing == FamilyState.RENAMED else name
    shown = copy(home)
    shown.name = shown_name
    # The settings may change with the generations that count.
    Bucket.objects.filter(pk=home.pk).update(
        name=shown_name,
        state=BucketState(str(family.standing)),
        alias_of=None,
        settings_revision=F("settings_revision") + 1,
        **_columns_from_settings([rows[one] for one in undeleted or [family.home]]),
    )
    write_holds.update_bucket(shown, family.owner)


def update_setting_columns(generation: Bucket) -> None:
    """Update a bucket's row after a setting of one of its generations has changed."""
    _lock_name(base_name(generation))
    home = _load_primary_row(str(generation.incarnation))
    Bucket.objects.filter(pk=home.pk).update(
        settings_revision=F("settings_revision") + 1,
        **_columns_from_settings(undeleted_generations(home)),
    )


def _columns_from_settings(counted: Iterable[Bucket]) -> dict[str, str]:
    """Return the settings that are also columns of a bucket's row, from the generations given."""
    values = registers.settings_of(*counted).read_all()
    texts = {
        setting.column: values[name]["text"] if name in values else ""
        for name, setting in SETTINGS.items()
        if setting.column
    }
    if texts["history"] or "object_lock" in values:
        # Two nodes may have set history or an object lock, and ended versioning at the same time.
        texts["versioning"] = "Enabled"
    return texts


def _generation_from_row(row: Bucket, name: str) -> BucketGeneration:
    """Convert a row into the plain value on which `bucket_names` decides."""
    stamp = Stamp(row.create_actor, row.create_seq, row.create_hlc)
    return BucketGeneration(
        incarnation=str(row.incarnation),
        name=name,
        owner=row.owner,
        created=stamp if row.create_seq else None,
        deleted_hlc=row.delete_hlc or 0,
        delete_seen=VectorClock.from_json(row.delete_context),
        is_copy=row.region != settings.RS3GW_REGION,
    )


def _insert_generation(
    name: str, incarnation: str, owner: str, region: str, stamp: Stamp
) -> Bucket:
    """Insert a generation as deleted. `recompute_bucket_rows` then gives it its real state."""
    return bucket_rows.insert_bucket(
        name=_base_name(name, incarnation),
        incarnation=UUID(incarnation),
        owner=owner,
        region=region,
        stamp=stamp,
        state=BucketState.DELETED,
    )


def _end_uploads(generation: Bucket, delete_hlc: int) -> None:
    """End the uploads of a deleted bucket, which would otherwise appear in the next of its name."""
    uploads = storage_selectors.open_uploads().filter(bucket=primary_row(generation))
    if generation.alias_of_id or generation.delete_hlc or len(generations(generation)) > 1:
        # The later ones may belong to a bucket that stays.
        uploads = uploads.filter(initiated_at__lte=clock.from_ms(hlc.physical_ms(delete_hlc)))
    uploads.update(ended_with=[])


def _record_delete(bucket: Bucket, hlc: int, seen: VectorClock) -> None:
    """Merge a deletion's time and causal context into a generation's row."""
    if hlc > (bucket.delete_hlc or 0):
        _end_uploads(bucket, hlc)
    context = VectorClock.from_json(bucket.delete_context).merge(seen)
    bucket.delete_hlc = max(bucket.delete_hlc or 0, hlc)
    bucket.delete_context = context.to_json()
    bucket.save(update_fields=["delete_hlc", "delete_context"])


def _load_primary_row(incarnation: str) -> Bucket:
    return primary_row(Bucket.objects.select_related("alias_of").get(incarnation=incarnation))


def primary_row(bucket: Bucket) -> Bucket:
    """Return the home row of a generation, which is the row that has the bucket's objects."""
    return bucket.alias_of or bucket


def base_name(bucket: Bucket) -> str:
    """Return the name under which a bucket was created, even if it has lost it."""
    return _base_name(bucket.name, str(bucket.incarnation))


def _base_name(name: str, incarnation: str) -> str:
    """Return a bucket's name without the suffix that it got when it lost a name conflict."""
    base, mark, _ = name.rpartition(conflict_name("", ""))
    return base if mark and name == conflict_name(base, incarnation) else name
