"""How much each bucket holds, counted in the background.

A page cannot count a million rows, and all writes would queue for a shared counter. So the worker
scans the index in steps. The figures are half a minute old on a small node, hours on a huge one.

Every change of a bucket adds a row to the index, so a bucket without a new row is not scanned again
before `RECOUNT_AFTER`. A row gets its id before its commit, so a count only relies on having seen
the ids up to the newest one of the previous run.
"""

from collections.abc import Collection
from dataclasses import astuple, dataclass
from datetime import datetime, timedelta
from functools import partial

from django.conf import settings
from django.db.models import Count, F, Min, Q, Sum

from rs3gw.common import clock, database, process_state
from rs3gw.common.prepared_query import prepared
from rs3gw.storage import commit
from rs3gw.storage.core.copy_wanted import STAND_IN
from rs3gw.storage.core.key_order import successor
from rs3gw.storage.core.quotas import Amount
from rs3gw.storage.core.version_origins import Origins
from rs3gw.storage.models import Bucket, BucketUsage, ObjectVersion
from rs3gw.storage.selectors import SERVED_STATES

STEP_ROWS = 20_000
TURN_SECONDS = 2.0
BUCKETS_PER_COMMIT = 100
# A new conflict strategy can change the figures without adding a row.
RECOUNT_AFTER = timedelta(days=1)
# A large bucket is counted again when a thousandth of it may have changed, or after a pause that
# grows with its size. Under a quota it is not put off, because a delete has to free room.
LARGE_VERSIONS = 20_000
VERSIONS_PER_CHANGE = 1000
PAUSE_PER_VERSION, PAUSE_MAX = timedelta(milliseconds=9), timedelta(hours=1)
_NEWEST = "SELECT COALESCE(MAX(id), 0) FROM storage_objectversion"
_CHANGED = "SELECT DISTINCT +bucket_id FROM storage_objectversion WHERE id > %s"
# SQLite uses a partial index only if a query repeats its condition word for word.
_SHOWN = "bucket_id = %s AND NOT (state = 'tombstone') AND key >= %s"
_END_OF_STEP = (
    f"SELECT key FROM storage_objectversion WHERE {_SHOWN} "  # noqa: S608  (our own columns)
    "ORDER BY bucket_id, key LIMIT 1 OFFSET %s"
)
_SAME_KEY = (
    "SELECT 1 FROM storage_objectversion o WHERE o.bucket_id = v.bucket_id AND o.key = v.key"
)
# Concurrent writes that lost are kept, but do not count. A null version below others does.
IS_VERSION = (
    f"(is_latest OR version_id <> 'null' OR (EXISTS ({_SAME_KEY} AND o.version_id <> 'null') "
    f"AND NOT EXISTS ({_SAME_KEY} AND o.version_id = 'null' "
    "AND (o.is_latest OR (o.hlc, o.actor) > (v.hlc, v.actor)))))"
)
_OBJECTS = "COUNT(CASE WHEN is_latest AND state = 'live' THEN 1 END)"
_BYTES = "COALESCE(SUM(CASE WHEN state = 'live' THEN size_bytes END), 0)"
# A stand-in has this region as its origin, but represents another region's write.
_IS_LOCAL = f'origin_region = %s AND "placing" < {STAND_IN}'
_IS_REMOTE = "origin_region NOT IN (%s, '')"
_ORIGINS = (
    f"COUNT(CASE WHEN {_IS_LOCAL} THEN 1 END), MIN(CASE WHEN {_IS_LOCAL} THEN hlc END), "
    f"MIN(CASE WHEN {_IS_REMOTE} THEN hlc END), MIN(CASE WHEN {_IS_REMOTE} THEN origin_region END)"
)
_SUMS = (
    f"SELECT {_OBJECTS}, COUNT(*), {_BYTES}, {_ORIGINS} FROM storage_objectversion v "  # noqa: S608
    f"WHERE {_SHOWN} AND {IS_VERSION} AND id <= %s {{upper}}"
)
_AMOUNT = f"SELECT {_OBJECTS}, {_BYTES} FROM storage_objectversion v WHERE {IS_VERSION}"  # noqa: S608
# A plus keeps the planner from using the index of that column.
_RECENT_ROWS = f"{_AMOUNT} AND id > %s AND +bucket_id = %s"
_BUCKET_ROWS = f"{_AMOUNT} AND +id > %s AND bucket_id = %s"
UNCOUNTED_ROWS_MAX = 2000
_UNCOUNTED_LOCAL = (
    "SELECT v.bucket_id, COUNT(*) FROM "  # noqa: S608
    "(SELECT id, bucket_id, key, hlc, actor, state, is_latest, version_id, "
    'origin_region, "placing" '
    f"FROM storage_objectversion ORDER BY id DESC LIMIT {UNCOUNTED_ROWS_MAX}) v "
    "LEFT JOIN storage_bucketusage u ON u.bucket_id = v.bucket_id "
    f"WHERE v.id > COALESCE(u.counted_to_id, 0) AND state <> 'tombstone' AND {IS_VERSION} "
    f"AND {_IS_LOCAL} GROUP BY v.bucket_id"
)
_large_buckets = prepared(
    BucketUsage.objects.filter(
        version_count__gt=LARGE_VERSIONS, next_key="", bucket__quota=""
    ).values_list("bucket", "bucket__owner", "version_count", "counted_to_id", "measured_at")
)


@dataclass(slots=True)
class _NewestIds:
    """The id of the newest index row in this run and in the one before; 0 if unknown."""

    now: int = 0
    before: int = 0


_newest = _NewestIds()


@process_state.on_reset
def _reset() -> None:
    _newest.now = _newest.before = 0


def _fetch_numbers(statement: str, *arguments: object) -> list[int]:
    row = database.fetch_one(statement, arguments)
    assert row is not None
    return [int(value) for value in row]


def measure(*, seconds_max: float = TURN_SECONDS, skipped: Collection[int] = ()) -> int:
    """Count buckets, the least recently counted first; return how many were finished."""
    ends_at, done = clock.monotonic() + seconds_max, 0
    _newest.before, _newest.now = _newest.now, newest_row_id()
    _mark_changed()
    stale = [pk for pk in _stale_bucket_ids() if pk not in skipped]
    for start in range(0, len(stale), BUCKETS_PER_COMMIT):
        page = stale[start : start + BUCKETS_PER_COMMIT]
        done += _count_buckets(page, ends_at)
        if done < start + len(page):
            break
    return done


def postponed(owners_with_quota: Collection[str]) -> dict[int, datetime]:
    """Return the large buckets that are not worth counting again yet, and when they will be."""
    moments, newest_id = {}, newest_row_id()
    for pk, owner, versions, counted_to_id, measured_at in _large_buckets():
        has_few_changes = (newest_id - counted_to_id) * VERSIONS_PER_CHANGE < versions
        if measured_at and has_few_changes and owner not in owners_with_quota:
            due_at = measured_at + min(PAUSE_MAX, versions * PAUSE_PER_VERSION)
            if measured_at <= clock.utcnow() < due_at:
                moments[pk] = due_at
    return moments


def _count_buckets(bucket_ids: list[int], ends_at: float) -> int:
    """Count until a monotonic time, and save the progress; return how many were finished."""
    stored = {one.bucket_id: one for one in BucketUsage.objects.filter(bucket__in=bucket_ids)}
    begun: dict[int, BucketUsage] = {}
    done = 0
    while done < len(bucket_ids) and clock.monotonic() < ends_at:
        pk = bucket_ids[done]
        usage = begun[pk] = begun.get(pk) or stored.get(pk) or BucketUsage(bucket_id=pk)
        if not usage.next_key:
            usage.through_id, usage.counting_to_id = _newest.before, _newest.now
        done += _count_next_batch(usage)
    if begun:
        commit.run(partial(_save, list(begun.values())))
    return done


def _save(usages: list[BucketUsage]) -> None:
    fields = [one.name for one in BucketUsage._meta.fields if not one.unique]
    BucketUsage.objects.bulk_create(
        usages, update_conflicts=True, unique_fields=["bucket"], update_fields=fields
    )


def _mark_changed() -> None:
    """Mark the buckets with new index rows for a recount."""
    counted = BucketUsage.objects.filter(through_id__gt=0)
    since = counted.aggregate(least=Min("through_id"))["least"]
    if since is None or since >= _newest.now:
        return
    changed = changed_buckets(since)
    commit.run(lambda: counted.filter(bucket__in=changed).update(through_id=0))
    if _newest.before > since:
        commit.run(lambda: counted.update(through_id=_newest.before))


def _stale_bucket_ids() -> list[int]:
    """Return the buckets whose figures are out of date."""
    served = Bucket.objects.filter(state__in=SERVED_STATES)
    is_old = Q(usage__measured_at__lt=clock.utcnow() - RECOUNT_AFTER)
    has_changed = Q(usage__through_id=0)
    if not _newest.now:
        # Every count of an empty index ends at id 0.
        has_changed &= Q(usage__version_count__gt=0)
    due = served.filter(Q(usage__isnull=True) | has_changed | ~Q(usage__next_key="") | is_old)
    due = due.order_by(F("usage__measured_at").asc(nulls_first=True), "pk")
    return list(due.values_list("pk", flat=True))


def _count_next_batch(usage: BucketUsage) -> bool:
    """Count the next rows of a bucket; return whether it was the last step."""
    start = usage.next_key
    end = batch_end_key(usage.bucket_id, start)
    upper = "" if end is None else "AND key < %s"
    bound = [] if end is None else [end]
    regions = [settings.RS3GW_REGION] * _ORIGINS.count("%s")
    row = database.fetch_one(
        _SUMS.format(upper=upper), (*regions, usage.bucket_id, start, usage.counting_to_id, *bound)
    )
    assert row is not None
    usage.counted_objects += row[0]
    usage.counted_versions += row[1]
    usage.counted_bytes += int(row[2])
    origins = Origins(*row[3:])
    if start:
        origins = Origins(*usage.counted_origins or ()) + origins
    if end is None:
        _finish_count(usage, origins)
    else:
        usage.next_key, usage.counted_origins = end, astuple(origins)
    return end is None


def batch_end_key(bucket_id: int, start: str) -> str | None:
    """Return the key that is about `STEP_ROWS` versions after `start`; None if there is none."""
    row = database.fetch_one(_END_OF_STEP, (bucket_id, start, STEP_ROWS))
    if row is None:
        return None
    # If one key has more versions than a step has rows, go on with the least key after it.
    return start + "\x01" if row[0] == start else str(row[0])


def _finish_count(usage: BucketUsage, origins: Origins) -> None:
    usage.local_version_count, usage.source_region = origins.local_count, origins.source_region
    usage.counted_origins = None
    usage.object_count, usage.counted_objects = usage.counted_objects, 0
    usage.version_count, usage.counted_versions = usage.counted_versions, 0
    usage.size_bytes, usage.counted_bytes = usage.counted_bytes, 0
    usage.next_key, usage.counted_to_id = "", usage.counting_to_id
    usage.measured_at = clock.utcnow()


def newest_row_id() -> int:
    return _fetch_numbers(_NEWEST)[0]


def changed_buckets(after_id: int) -> list[int]:
    """Return the ids of the buckets that have index rows after this one."""
    return [bucket_id for (bucket_id,) in database.fetch_all(_CHANGED, (after_id,))]


def sum_rows(bucket_id: int, *, after_id: int = 0, is_recent: bool = False) -> Amount:
    """Return what the index rows of a bucket after an id hold.

    Args:
        is_recent: The node has fewer rows after that id than the bucket has in all.
    """
    statement = _RECENT_ROWS if is_recent else _BUCKET_ROWS
    return Amount(*_fetch_numbers(statement, after_id, bucket_id))


def uncounted_local_versions() -> dict[int, int]:
    """Return, by bucket id, how many of this region's latest writes are newer than the count."""
    rows = database.fetch_all(_UNCOUNTED_LOCAL, (settings.RS3GW_REGION,))
    return {int(bucket_id): int(count) for bucket_id, count in rows}


def count_under_prefix(bucket: Bucket, prefix: str, **only: object) -> tuple[int, int]:
    """Count versions and delete markers whose keys start with a prefix, and their bytes."""
    versions = ObjectVersion.objects.filter(bucket=bucket, key__gte=prefix, **only)
    if prefix and (end := successor(prefix)):
        versions = versions.filter(key__lt=end)
    size = Sum("size_bytes", filter=Q(state="live"), default=0)
    sums = versions.exclude(state="tombstone").aggregate(count=Count("id"), size=size)
    return sums["count"], sums["size"]
