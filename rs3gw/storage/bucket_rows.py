"""Inserts buckets, and moves or purges their contents when two buckets have the same name."""

import json
from collections.abc import Iterable, Sequence
from contextlib import suppress
from dataclasses import replace
from functools import partial
from typing import Any
from uuid import UUID

from django.db.models import F, Q, QuerySet
from django.db.models.lookups import Exact

from rs3gw.common import clock, database, hlc
from rs3gw.common.vector_clock import VectorClock
from rs3gw.storage import conflicts, rows, short_transactions
from rs3gw.storage.core.siblings import Stamp
from rs3gw.storage.errors import EntryDamaged
from rs3gw.storage.models import (
    Bucket,
    BucketState,
    ConflictRecord,
    MultipartUpload,
    ObjectState,
    ObjectVersion,
)
from rs3gw.storage.versions import merge_entry, remove_rows

MOVE_ROWS = 500
PURGE_ROWS = 50
# The plus keeps the planner from reading all rows of the bucket.
_RECENT_DOTS = (
    "SELECT actor, seq, context FROM storage_objectversion WHERE id > %s AND +bucket_id = %s"
)
_LAST_TOMBSTONE = (
    "SELECT actor, seq FROM storage_objectversion WHERE bucket_id = %s AND state = 'tombstone' "
    "AND actor <= %s ORDER BY actor DESC, seq DESC LIMIT 1"
)
_ACTOR_MAX = 2**63 - 1


def insert_bucket(
    *,
    name: str,
    incarnation: UUID,
    owner: str,
    region: str,
    stamp: Stamp,
    state: BucketState = BucketState.LIVE,
) -> Bucket:
    """Insert a bucket; the caller has checked that the name is free."""
    return Bucket.objects.create(
        name=name,
        incarnation=incarnation,
        owner=owner,
        region=region,
        state=state,
        created_at=clock.from_ms(hlc.physical_ms(stamp.hlc)),
        create_actor=stamp.actor,
        create_seq=stamp.seq,
        create_hlc=stamp.hlc,
    )


def combined_history(bucket: Bucket, *, after_id: int = 0) -> VectorClock:
    """Return the dots and contexts of a bucket's values after a row id, tombstones included."""
    seen: dict[int, int] = {}
    if after_id:
        versions: Iterable[Sequence[Any]] = (
            (actor, seq, json.loads(context))
            for actor, seq, context in database.fetch_all(_RECENT_DOTS, (after_id, bucket.pk))
        )
    else:
        of_bucket = ObjectVersion.objects.filter(bucket=bucket)
        versions = of_bucket.values_list("actor", "seq", "context").iterator()
    for actor, seq, context in versions:
        for writer, number in ((actor, seq), *VectorClock.from_json(context).items()):
            seen[writer] = max(number, seen.get(writer, 0))
    return VectorClock(seen)


def move_versions(source: Bucket, target: Bucket, *, but: VectorClock) -> None:
    """Merge one bucket's contents into another, except the versions that `but` covers.

    Needed when two nodes have created the same bucket at the same time.
    """
    MultipartUpload.objects.filter(bucket=source).update(bucket=target)
    if not _has_values_beyond_clock(source, but):
        return
    moving = ObjectVersion.objects.filter(bucket=source).exclude(covered_by_clock(but))
    stays = ObjectVersion.objects.filter(covered_by_clock(but), bucket=source).exists()
    if not stays and not ObjectVersion.objects.filter(bucket=target).exists():
        moving.update(**rows.fields_for_bucket_move(source.pk, target.pk))
        ConflictRecord.objects.filter(bucket=source).update(bucket=target)
        return
    # Merging the values finds the unresolved conflicts again.
    conflicts.delete_bucket_records(source, only_standing=True)
    ConflictRecord.objects.filter(bucket=source).update(bucket=target)
    while True:
        ids = list(moving.order_by("pk").values_list("pk", flat=True)[:MOVE_ROWS])
        for entry in rows.read_entries(ids):
            assert entry.row_id is not None
            rows.delete_versions([entry.row_id], keeps_attributes=True)
            merge_entry(replace(entry, bucket_id=target.pk, row_id=None), inline=None)
        if len(ids) < MOVE_ROWS:
            return


def _has_values_beyond_clock(bucket: Bucket, seen: VectorClock) -> bool:
    """A deleted bucket may have millions of tombstones, so only each writer's last is read."""
    actor = _ACTOR_MAX
    while dot := database.fetch_one(_LAST_TOMBSTONE, (bucket.pk, actor)):
        if not seen.covers(*dot):
            return True
        actor = dot[0] - 1
    others = ObjectVersion.objects.filter(bucket=bucket).exclude(state=ObjectState.TOMBSTONE)
    return others.exclude(covered_by_clock(seen)).exists()


def has_objects_beyond_clock(bucket: Bucket, seen: VectorClock) -> bool:
    """Return whether a bucket holds an object that `seen` does not cover."""
    return live_versions(bucket).exclude(covered_by_clock(seen)).exists()


def live_versions(bucket: Bucket) -> QuerySet[ObjectVersion]:
    """Return the versions of a bucket that are no deletes, by the index without tombstones."""
    listed = ObjectVersion.objects.filter(bucket=bucket).exclude(state=ObjectState.TOMBSTONE)
    return listed.filter(state=ObjectState.LIVE)


def covered_by_clock(seen: VectorClock) -> Q:
    covered = Q(pk__in=[])
    for actor, seq in seen.items():
        # The sum keeps the planner from reading this writer's rows in all other buckets.
        covered |= Q(Exact(F("actor") + 0, actor), seq__lte=seq)
    return covered


def purge_versions(bucket: Bucket, seen: VectorClock) -> None:
    """Remove the versions that the deletes of a bucket had seen."""
    covered = ObjectVersion.objects.filter(covered_by_clock(seen), bucket=bucket)
    count = covered[: PURGE_ROWS + 1].count()
    if count > PURGE_ROWS:
        short_transactions.prepare_first(partial(_purge_in_steps, bucket.incarnation, seen))
    if count:
        _remove_versions(covered)


def _purge_in_steps(incarnation: UUID, seen: VectorClock) -> int:
    # Not by the bucket's row id: the transaction that was rolled back may have inserted that row.
    bucket = Bucket.objects.filter(incarnation=incarnation).first()
    if bucket is None:
        return 0
    covered = ObjectVersion.objects.filter(covered_by_clock(seen), bucket=bucket)
    ids = sorted(covered.values_list("pk", flat=True))

    def purge(start: int) -> None:
        some = ids[start : start + PURGE_ROWS]
        with suppress(EntryDamaged):
            _remove_versions(short_transactions.still_matching(covered, some))

    short_transactions.run_each(range(0, len(ids), PURGE_ROWS), purge)
    return len(ids)


def _remove_versions(versions: QuerySet[ObjectVersion]) -> None:
    ids_by_key: dict[tuple[int, str], set[int]] = {}
    for row_id, bucket_id, key in versions.values_list("pk", "bucket_id", "key"):
        ids_by_key.setdefault((bucket_id, key), set()).add(row_id)
    for (bucket_id, key), row_ids in ids_by_key.items():
        remove_rows(bucket_id, key, row_ids)
