"""Stores deleted versions as objects of an internal bucket, which no client or region can name.

So members copy, compare, heal and back them up like any object. Their keys sort by wave, then by
the deleted key, then by age. `regions.unsent` keeps its versions in the same bucket.
"""

import hashlib
import json
from collections.abc import Mapping, Sequence
from dataclasses import asdict, dataclass, fields, replace
from itertools import count
from typing import Any
from uuid import uuid4

from django.conf import settings
from django.db.models import QuerySet

from replication.core.events import EventKind
from replication.core.setting_table import ACCESS_SETTINGS
from replication.log import bucket_state, entry_conversion, event_log
from replication.log.sending.worker_wakeup import notifier
from replication.log.writes.register_writes import local_event
from replication.regions.kept_back import bucket_past
from replication.regions.kept_deletes.core.key_plan import first_hlc
from replication.regions.kept_deletes.core.waves import Wave
from rs3gw.common import clock, hlc, identity
from rs3gw.common.vector_clock import VectorClock
from rs3gw.storage import (
    clock_shards,
    commit,
    key_heads,
    rows,
    selectors,
    short_transactions,
    versions,
)
from rs3gw.storage.core import write_causes
from rs3gw.storage.core.bucket_name_rules import INTERNAL_BUCKET
from rs3gw.storage.core.objects import NULL_VERSION, Entry
from rs3gw.storage.models import Bucket, BucketState, ObjectState, ObjectVersion

PAGE_ROWS = 200


@dataclass(frozen=True, slots=True, kw_only=True)
class Deleted:
    """What a kept version was; stored as its `headers.kept`.

    Attributes:
        is_added: Whether it is a delete marker that the wave has added, not removed.
        is_older: Whether it was an object from before the wave.
        modified_ms: Its date; 0 if it has expired, and would expire again with that date.
        seen: The causal history of its delete.
        access: The `access_digest` of its bucket at the delete.
        mark: The `KeptMark` that it had.
    """

    key: str
    version_id: str
    written_hlc: int
    deleted_hlc: int
    is_marker: bool
    is_added: bool
    is_older: bool
    was_latest: bool
    modified_ms: int
    seen: Mapping[str, int]
    access: str
    mark: Mapping[str, Any]

    @classmethod
    def of(cls, kept: Entry) -> Deleted:
        return cls(**{one.name: kept.headers.kept[one.name] for one in fields(cls)})


def access_digest(texts: Mapping[str, str] | None) -> str:
    """Return a hash of the settings that decide about access; "" if they are unknown."""
    if texts is None:
        return ""
    access = json.dumps([texts.get(name) for name in ACCESS_SETTINGS])
    return hashlib.sha256(access.encode()).hexdigest()[:32]


def find_store() -> Bucket | None:
    found = selectors.buckets_in_name_range(INTERNAL_BUCKET, INTERNAL_BUCKET)
    return next((one for one in found if one.state == BucketState.INTERNAL), None)


def ensure_store() -> None:
    if find_store() is None:
        notifier.notify(commit.run(create_store))


def create_store() -> int:
    """Create the internal bucket in the caller's transaction; return the shard of its event."""
    shard, incarnation = clock_shards.shard_of(INTERNAL_BUCKET, ""), str(uuid4())
    stamp, position = rows.allocate_stamp(shard, clock.now_ms())
    made = {"owner": INTERNAL_BUCKET, "region": settings.RS3GW_REGION}
    bucket_state.apply_create(name=INTERNAL_BUCKET, incarnation=incarnation, stamp=stamp, **made)
    event = local_event(EventKind.CREATE_BUCKET, stamp, made)
    event = replace(event, bucket=INTERNAL_BUCKET, bucket_incarnation=incarnation)
    event_log.append(event, shard=shard, position=position)
    return shard


def keep(wave: Wave, bucket: Bucket, entry: Entry, delete: Entry, *, hides: int = 0) -> None:
    """Keep a version in the caller's transaction.

    Args:
        hides: If the entry is a new delete marker, the time of the object that it hides.
    """
    store, key = find_store(), _kept_key(wave, bucket, entry)
    assert store is not None
    if any(not one.is_tombstone for one in key_heads.read_version(store.pk, key, NULL_VERSION)):
        return
    ends = [at for at in bucket_past.original_deletions(bucket) if at >= entry.hlc]
    deleted_hlc = min([delete.hlc, *ends])
    object_hlc = hides if entry.is_delete_marker else entry.hlc
    facts = Deleted(
        key=entry.key,
        version_id=entry.version_id,
        written_hlc=first_hlc(entry),
        deleted_hlc=deleted_hlc,
        is_marker=entry.is_delete_marker,
        is_added=entry is delete,
        is_older=0 < hlc.physical_ms(object_hlc) <= wave.arrivals.began_ms,
        was_latest=entry.is_latest,
        modified_ms=0 if write_causes.is_expiry(delete) else clock.to_ms(entry.last_modified),
        seen=delete.context.with_dot(delete.actor, delete.seq).to_json() if delete.seq else {},
        access=access_digest(bucket_past.access_settings_at(bucket, deleted_hlc)),
        mark=dict(entry.headers.kept),
    )
    kept = replace(
        entry,
        key=key,
        version_id=NULL_VERSION,
        is_delete_marker=False,
        size_bytes=0 if entry.is_delete_marker else entry.size_bytes,
        headers=replace(entry.headers, kept=asdict(facts), cause=""),
    )
    write_and_log(store, kept)


def _kept_key(wave: Wave, bucket: Bucket, entry: Entry) -> str:
    of_key, of_version = (
        hashlib.sha256(one.encode()).hexdigest() for one in (entry.key, entry.version_id)
    )
    start = f"{wave.name}/{of_key[:32]}/{first_hlc(entry):016x}-{of_version[:8]}-"
    return key_beside(start, bucket, entry.key)


def key_beside(start: str, bucket: Bucket, deleted_key: str) -> str:
    """Return a key in the shard of a deleted one, whose lock the transaction has already."""
    shard = clock_shards.shard_of(bucket.name, deleted_key)
    keys = (f"{start}{number}" for number in count())
    return next(key for key in keys if clock_shards.shard_of(INTERNAL_BUCKET, key) == shard)


def write_and_log(bucket: Bucket, entry: Entry, seen: VectorClock | None = None) -> None:
    """Store an entry as a new write of this node, in the caller's transaction."""
    shard, region = clock_shards.shard_of(bucket.name, entry.key), settings.RS3GW_REGION
    stamp, position = rows.allocate_stamp(shard, clock.now_ms())
    fresh = replace(entry, bucket_id=bucket.pk, row_id=None, settles=None)
    fresh.origin_node, fresh.origin_region = identity.load().node_id, region
    stored = versions.write_entry(fresh, stamp=stamp, inline=None, seen=seen, stays_kept=True)
    event = entry_conversion.event_from_entry(stored, bucket, origin_region=region)
    event_log.append(event, shard=shard, position=position)


def wake_lanes() -> None:
    for shard in range(clock_shards.shard_count()):
        notifier.notify(shard)


def of_wave(name: str, after: str = "") -> QuerySet[ObjectVersion]:
    listed = ObjectVersion.objects.filter(
        bucket=find_store(), is_latest=True, state=ObjectState.LIVE
    )
    return listed.filter(key__gt=after or f"{name}/", key__lt=f"{name}0").order_by("key")


def read_page(name: str, after: str, limit: int = PAGE_ROWS) -> Sequence[Entry]:
    ids = list(of_wave(name, after).values_list("pk", flat=True)[:limit])
    return sorted(rows.read_entries(ids), key=lambda one: one.key)


def drop_page(kept: QuerySet[ObjectVersion]) -> bool:
    """Delete some of these versions for good; return whether none is left."""

    def drop(key: str) -> None:
        if store := find_store():
            write_and_log(store, Entry(bucket_id=store.pk, key=key, is_tombstone=True))

    keys = list(kept.values_list("key", flat=True)[:PAGE_ROWS])
    short_transactions.run_each(keys, drop)
    wake_lanes()
    return len(keys) < PAGE_ROWS
