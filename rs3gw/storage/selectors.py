"""Queries for buckets, objects and uploads."""

import json
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import replace
from functools import lru_cache
from typing import Any
from uuid import UUID

from django.db import DEFAULT_DB_ALIAS
from django.db.models import Count, Min, Q, QuerySet, Sum
from django.db.models.base import ModelState

from rs3gw.common import database
from rs3gw.common.errors import Rs3gwError
from rs3gw.common.prepared_query import prepared_for_arguments
from rs3gw.storage import conflict_strategies, key_heads, rows, version_attributes
from rs3gw.storage.core import key_order
from rs3gw.storage.core.attribute_merging import TAGGING
from rs3gw.storage.core.conflict_winner import (
    ConflictResolution,
    Labels,
    merge_labels,
    parse_strategy,
)
from rs3gw.storage.core.objects import NULL_VERSION, Entry
from rs3gw.storage.core.siblings import conflicting_values
from rs3gw.storage.errors import NoSuchBucket
from rs3gw.storage.models import (
    Bucket,
    BucketState,
    BucketUsage,
    MultipartUpload,
    UploadPart,
)
from rs3gw.storage.version_attributes import VersionDot

KEYS_PER_BATCH = 400
SERVED_STATES = (BucketState.LIVE, BucketState.DELETE_CONFLICT)
_BUCKET_FIELDS = [field.attname for field in Bucket._meta.concrete_fields]
_BUCKETS = f"SELECT {', '.join(_BUCKET_FIELDS)} FROM storage_bucket b WHERE "  # noqa: S608
_BUCKET_SQL = _BUCKETS + "name = %s AND state IN ('live', 'delete_conflict')"
_GENERATION_SQL = _BUCKETS + "incarnation = %s"
_PRIMARY_FIELDS = (
    "id",
    "name",
    "owner",
    "region",
    "created_at",
    "incarnation",
    "writes_held_for",
    "mirror_reasons",
)
_PRIMARY_SQL = f"SELECT {', '.join(_PRIMARY_FIELDS)} FROM storage_bucket WHERE alias_of_id IS NULL"  # noqa: S608
_IS_ONLY_GENERATION = (
    " AND create_seq > 0 AND alias_of_id IS NULL "
    "AND NOT EXISTS (SELECT 1 FROM storage_bucket a WHERE a.alias_of_id = b.id)"
)
_FIND_SQL = (
    f"SELECT {rows.ENTRY_COLUMNS} FROM storage_objectversion "  # noqa: S608  (our own columns)
    "WHERE bucket_id = %s AND key = %s AND "
)
# The condition of the index of listings, which has one row for each key.
_IS_LISTED = "is_latest AND state = 'live'"


def get_bucket(name: str) -> Bucket:
    """Return the bucket that currently has this name.

    Raises:
        NoSuchBucket: There is none.
    """
    bucket = find_bucket(name)
    if bucket is None:
        raise NoSuchBucket(f"The bucket {name!r} does not exist.")
    return bucket


def find_bucket(name: str) -> Bucket | None:
    """Return the bucket that currently has this name, or None."""
    row = database.fetch_one(_BUCKET_SQL, (name,))
    return None if row is None else _bucket_from_row(row)


def find_exact_incarnation(incarnation: str, *, only: bool = False) -> Bucket | None:
    """Return one incarnation of a bucket, even a deleted one; None if it is unknown.

    Args:
        only: Also return None if the bucket has other incarnations, or its creation has not
            arrived.

    Raises:
        ValueError: `incarnation` is no UUID.
    """
    # SQLite stores this form, and PostgreSQL reads it.
    value = UUID(incarnation).hex
    row = database.fetch_one(_GENERATION_SQL + (_IS_ONLY_GENERATION if only else ""), (value,))
    return None if row is None else _bucket_from_row(row)


def buckets_in_name_range(first: str, last: str) -> list[Bucket]:
    """Return the incarnations whose names are in a range, also deleted ones."""
    found = database.fetch_all(_BUCKETS + "name BETWEEN %s AND %s", (first, last))
    return list(map(_bucket_from_row, found))


def primary_buckets() -> Iterator[Bucket]:
    """Yield all buckets except aliases, with only `_PRIMARY_FIELDS` loaded."""
    for row in database.fetch_all(_PRIMARY_SQL, ()):
        values = dict(zip(_PRIMARY_FIELDS, row, strict=True))
        values["incarnation"] = UUID(str(values["incarnation"]))
        values["created_at"] = database.to_datetime(values["created_at"])
        yield _bucket_from_values(values)


def _bucket_from_row(row: database.Row) -> Bucket:
    return _bucket_from_values(_bucket_values(row))


def _bucket_from_values(values: Mapping[str, Any]) -> Bucket:
    """Return a new model instance, without the cost of the ORM."""
    bucket = Bucket.__new__(Bucket)
    bucket.__dict__.update(values)
    bucket._state = ModelState()
    bucket._state.adding, bucket._state.db = False, DEFAULT_DB_ALIAS
    return bucket


@lru_cache(maxsize=1024)
def _bucket_values(row: database.Row) -> Mapping[str, Any]:
    """Return the fields of a row; SQLite keeps UUIDs, dates and JSON as text."""
    values = dict(zip(_BUCKET_FIELDS, row, strict=True))
    values["incarnation"] = UUID(str(values["incarnation"]))
    values["created_at"] = database.to_datetime(values["created_at"])
    if isinstance(values["delete_context"], str):
        values["delete_context"] = json.loads(values["delete_context"])
    return values


def find_incarnation(incarnation: str) -> Bucket | None:
    """Return the bucket with an incarnation, or the one that it was merged into."""
    bucket = Bucket.objects.filter(incarnation=incarnation).select_related("alias_of").first()
    if bucket is not None and bucket.alias_of is not None:
        return bucket.alias_of
    return bucket


def list_buckets(owner: str | None = None) -> list[Bucket]:
    """Return the buckets that are served, by name."""
    # S3 lists in byte order, and PostgreSQL's collation may ignore dots and hyphens.
    return sorted(_served_buckets(owner), key=lambda bucket: bucket.name)


@prepared_for_arguments
def _served_buckets(owner: str | None) -> QuerySet[Bucket]:
    buckets = Bucket.objects.filter(state__in=SERVED_STATES)
    return buckets if owner is None else buckets.filter(owner=owner)


def bucket_names(*, limit: int | None = None, **only: str) -> list[str]:
    """Return the sorted names of the served buckets that match a filter, such as `owner="root"`."""
    buckets = Bucket.objects.filter(state__in=SERVED_STATES, **only).order_by("name")
    return list(buckets.values_list("name", flat=True)[:limit])


def page_of_buckets(
    owner: str | None, *, prefix: str, after: str, region: str, limit: int
) -> list[Bucket]:
    """Return served buckets by name, with only the fields of ListBuckets; "" is any region."""
    if "\0" in prefix + after + region:
        # No name has this character, and PostgreSQL refuses it.
        return []
    buckets = Bucket.objects.filter(state__in=SERVED_STATES, name__gte=prefix, name__gt=after)
    if end := key_order.successor(prefix):
        buckets = buckets.filter(name__lt=end)
    if owner is not None:
        buckets = buckets.filter(owner=owner)
    if region:
        buckets = buckets.filter(region=region)
    return list(buckets.only("name", "created_at", "region").order_by("name")[:limit])


def served_buckets(owners: Collection[str] | None) -> QuerySet[Bucket]:
    """Return the buckets of some accounts, or of all."""
    served = Bucket.objects.filter(state__in=SERVED_STATES)
    return served if owners is None else served.filter(owner__in=list(owners))


def search_buckets(part: str, *, limit: int, owners: Collection[str] | None = None) -> list[Bucket]:
    """Return the first buckets whose name contains `part`, sorted by name."""
    return list(served_buckets(owners).filter(name__icontains=part)[:limit])


def find_buckets_with_usage(
    part: str, *, limit: int, owners: Collection[str] | None = None
) -> tuple[list[Bucket], int]:
    """Return the first served buckets whose name contains `part`, and how many there are in all."""
    served = served_buckets(owners)
    if not part:
        return list(served.select_related("usage")[:limit]), served.count()
    matches = [pk for pk, name in served.values_list("pk", "name") if part in name]
    return list(served.filter(pk__in=matches[:limit]).select_related("usage")), len(matches)


def bucket_totals(owners: Collection[str] | None = None) -> dict[str, Any]:
    """Return the `total` number of buckets, what they hold, and the time of the oldest count."""
    return served_buckets(owners).aggregate(
        total=Count("pk"),
        object_count=Sum("usage__object_count", default=0),
        size_bytes=Sum("usage__size_bytes", default=0),
        counted_at=Min("usage__measured_at"),
    )


def largest_buckets(limit: int) -> list[tuple[str, int, int]]:
    """Return the name, object count and bytes of the largest buckets, the largest first."""
    counted = BucketUsage.objects.filter(bucket__state__in=SERVED_STATES, measured_at__isnull=False)
    figures = counted.values_list("bucket__name", "object_count", "size_bytes")
    return list(figures.order_by("-size_bytes")[:limit])


def total_usage() -> tuple[int, int]:
    """Return how many versions all buckets hold, and their bytes, as they were last counted."""
    found = BucketUsage.objects.filter(bucket__state__in=SERVED_STATES).aggregate(
        versions=Sum("version_count"), size_bytes=Sum("size_bytes")
    )
    return int(found["versions"] or 0), int(found["size_bytes"] or 0)


def usage_of(bucket: Bucket) -> BucketUsage | None:
    """Return how much a bucket holds; None when that was not counted yet."""
    try:
        usage = bucket.usage
    except BucketUsage.DoesNotExist:
        return None
    return usage if usage.measured_at is not None else None


def find_version(bucket: Bucket, key: str, version_id: str | None = None) -> Entry | None:
    """Return the newest version of a key, or the one with `version_id`; a delete marker too.

    Where the bucket merges concurrent writes, it has the metadata and tags of all of them.

    Returns:
        None when there is no such version, or when it was deleted.
    """
    if version_id is None:
        condition = _IS_LISTED
        parameters: tuple[object, ...] = (bucket.pk, key)
    elif version_id == NULL_VERSION and bucket.resolution:
        condition = "id = %s"
        parameters = (bucket.pk, key, conflict_strategies.winning_row(bucket.pk, key, version_id))
    else:
        condition = "version_id = %s ORDER BY hlc DESC, actor DESC, seq DESC LIMIT 1"
        parameters = (bucket.pk, key, version_id)
    row = database.fetch_one(_FIND_SQL + condition, parameters)
    if row is not None:
        entry: Entry | None = rows.to_entry(row)
    else:
        heads = key_heads.read_heads(bucket.pk, key)
        rows.raise_if_flag_damaged(heads)
        markers = [s.row_id for s in heads if s.is_latest and s.is_marker and version_id is None]
        entry = next(iter(rows.read_entries(markers)), None)
    if entry is None or entry.is_tombstone:
        return None
    return (
        _with_merged_labels(entry)
        if bucket.resolution and entry.is_latest and _uses_merge_strategy(bucket)
        else entry
    )


def newest_entries(bucket: Bucket, keys: Sequence[str]) -> dict[str, Entry]:
    """Return the newest version of each of these keys, deletes and delete markers too."""
    found: dict[str, Entry] = {}
    for start in range(0, len(keys), KEYS_PER_BATCH):
        some = keys[start : start + KEYS_PER_BATCH]
        statement = (
            f"SELECT {rows.ENTRY_COLUMNS} FROM storage_objectversion "  # noqa: S608
            f"WHERE bucket_id = %s AND {_IS_LISTED} AND key IN ({', '.join(['%s'] * len(some))})"
        )
        entries = list(map(rows.to_entry, database.fetch_all(statement, (bucket.pk, *some))))
        found |= {entry.key: entry for entry in entries}
        deleted = key_heads.existing_keys(bucket.pk, [key for key in some if key not in found])
        heads = (one for key in deleted for one in key_heads.read_heads(bucket.pk, key))
        entries = rows.read_entries([one.row_id for one in heads if one.is_latest])
        found |= {entry.key: entry for entry in entries}
    return found


def _uses_merge_strategy(bucket: Bucket) -> bool:
    try:
        strategy = parse_strategy(bucket.resolution)
    except Rs3gwError:
        return False
    return strategy.kind == ConflictResolution.VECTOR_CLOCK_MERGE


def _with_merged_labels(entry: Entry) -> Entry:
    """Return an entry with the metadata and tags of its concurrent writes."""
    rivals = conflicting_values(key_heads.read_heads(entry.bucket_id, entry.key))
    row_ids = [s.row_id for s in rivals if not s.is_delete()]
    if entry.is_delete_marker or entry.row_id not in row_ids:
        return entry
    metadata, tags = merge_labels(_metadata_and_tags(rival) for rival in rows.read_entries(row_ids))
    return replace(entry, headers=replace(entry.headers, metadata=metadata, tags=tags))


def _metadata_and_tags(entry: Entry) -> Labels:
    changes = {a.name: a.stamp for a in version_attributes.read(VersionDot(entry.actor, entry.seq))}
    return Labels(
        order=(entry.hlc, entry.actor, entry.seq),
        metadata=entry.headers.metadata,
        tags=entry.headers.tags,
        tags_order=changes[TAGGING].order_key() if TAGGING in changes else None,
    )


def find_entry(bucket: Bucket, key: str, version_id: str | None = None) -> Entry | None:
    """Return the object that readers see, or the one with `version_id`.

    Returns:
        None when there is none, or when it was deleted, by a delete marker too.
    """
    entry = find_version(bucket, key, version_id)
    return None if entry is None or entry.is_delete_marker else entry


def is_bucket_empty(bucket: Bucket) -> bool:
    """Return whether a bucket holds no version of any object, and no delete marker.

    An object that lost against a concurrent delete is not there.
    """
    statement = (
        "SELECT 1 FROM storage_objectversion WHERE bucket_id = %s AND NOT (state = 'tombstone') "
        "AND (is_latest OR version_id <> 'null') LIMIT 1"
    )
    return database.fetch_one(statement, (bucket.pk,)) is None


def open_uploads() -> QuerySet[MultipartUpload]:
    return MultipartUpload.objects.filter(ended_with__isnull=True)


def open_parts() -> QuerySet[UploadPart]:
    return UploadPart.objects.filter(upload__ended_with__isnull=True)


def list_uploads(
    bucket: Bucket,
    *,
    prefix: str = "",
    key_marker: str = "",
    id_marker: str = "",
    limit: int = 1000,
) -> list[MultipartUpload]:
    """Return uploads in progress by key and id, one more than `limit` when there are more."""
    uploads = open_uploads().filter(bucket=bucket, key__gte=max(prefix, key_marker))
    end = key_order.successor(prefix) if prefix else None
    if end is not None:
        uploads = uploads.filter(key__lt=end)
    if key_marker:
        after = Q(key__gt=key_marker)
        if id_marker:
            after |= Q(key=key_marker, upload_id__gt=id_marker)
        uploads = uploads.filter(after)
    return list(uploads.order_by("key", "upload_id")[: limit + 1])
