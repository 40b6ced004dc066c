"""How much each bucket holds, counted in the background.

A page cannot count a million rows, and all writes would queue for a shared counter. So the worker
scans the index in steps. The figures are half a minute old on a small node, hours on a huge one.

Every change of a bucket adds a row to the index, so a bucket without a new row is not scanned again
before `RECOUNT_AFTER`. A row gets its id before its commit, so a count only relies on having seen
the ids up to the newest one of the previous run.

Quotas need what buckets hold now: `current_usage` adds the rows that are newer than the count, and
the parts of unfinished uploads that are on this node.
"""

from collections.abc import Sequence
from dataclasses import astuple, dataclass
from datetime import timedelta

from django.conf import settings
from django.db.models import Count, F, Min, Q, Sum

from rs3gw.common import clock, database, process_state
from rs3gw.storage import commit, multipart_parts
from rs3gw.storage.core.copy_wanted import STAND_IN
from rs3gw.storage.core.key_order import successor
from rs3gw.storage.core.quotas import Amount
from rs3gw.storage.core.version_origins import Origins
from rs3gw.storage.models import Bucket, BucketUsage, ObjectVersion
from rs3gw.storage.selectors import SERVED_STATES

STEP_ROWS = 20_000
TURN_SECONDS = 2.0
# A new conflict strategy can change the figures without adding a row.
RECOUNT_AFTER = timedelta(days=1)
_NEWEST = "SELECT COALESCE(MAX(id), 0) FROM storage_objectversion"
_CHANGED = "SELECT DISTINCT bucket_id FROM storage_objectversion WHERE id > %s"
_SHOWN = "bucket_id = %s AND state <> 'tombstone' AND key >= %s"
_END_OF_STEP = (
    f"SELECT key FROM storage_objectversion WHERE {_SHOWN} "  # noqa: S608  (our own columns)
    "ORDER BY bucket_id, key LIMIT 1 OFFSET %s"
)
# Concurrent writes that lost are kept, but do not count as versions.
_IS_VERSION = "(is_latest OR version_id <> 'null')"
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
    f"SELECT {_OBJECTS}, COUNT(*), {_BYTES}, {_ORIGINS} FROM storage_objectversion "  # noqa: S608
    f"WHERE {_SHOWN} AND {_IS_VERSION} AND id <= %s {{upper}}"
)
# The plus keeps the planner from reading all rows of the bucket: there are few new ones.
_NEWER = (
    f"SELECT {_OBJECTS}, {_BYTES} FROM storage_objectversion "  # noqa: S608
    f"WHERE id > %s AND +bucket_id = %s AND {_IS_VERSION}"
)
UNCOUNTED_ROWS_MAX = 2000
_UNCOUNTED_LOCAL = (
    "SELECT v.bucket_id, COUNT(*) FROM "  # noqa: S608
    '(SELECT id, bucket_id, state, is_latest, version_id, origin_region, "placing" '
    f"FROM storage_objectversion ORDER BY id DESC LIMIT {UNCOUNTED_ROWS_MAX}) v "
    "LEFT JOIN storage_bucketusage u ON u.bucket_id = v.bucket_id "
    f"WHERE v.id > COALESCE(u.counted_to_id, 0) AND state <> 'tombstone' AND {_IS_VERSION} "
    f"AND {_IS_LOCAL} GROUP BY v.bucket_id"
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


def measure(*, seconds_max: float = TURN_SECONDS) -> int:
    """Count buckets, the least recently counted first; return how many were finished."""
    started, done = clock.monotonic(), 0
    _newest.before, _newest.now = _newest.now, _fetch_numbers(_NEWEST)[0]
    _mark_changed()
    for bucket in _stale_buckets():
        usage, _ = BucketUsage.objects.get_or_create(bucket=bucket)
        if not usage.next_key:
            usage.through_id, usage.counting_to_id = _newest.before, _newest.now
        while clock.monotonic() - started < seconds_max:
            if _count_next_batch(usage):
                done += 1
                break
        else:
            return done
    return done


def _mark_changed() -> None:
    """Mark the buckets with new index rows for a recount."""
    counted = BucketUsage.objects.filter(through_id__gt=0)
    since = counted.aggregate(least=Min("through_id"))["least"]
    if since is None or since >= _newest.now:
        return
    changed = [bucket_id for (bucket_id,) in database.fetch_all(_CHANGED, (since,))]
    commit.run(lambda: counted.filter(bucket__in=changed).update(through_id=0))
    if _newest.before > since:
        commit.run(lambda: counted.update(through_id=_newest.before))


def _stale_buckets() -> list[Bucket]:
    """Return the buckets whose figures are out of date."""
    served = Bucket.objects.filter(state__in=SERVED_STATES)
    is_old = Q(usage__measured_at__lt=clock.utcnow() - RECOUNT_AFTER)
    due = served.filter(
        Q(usage__isnull=True) | Q(usage__through_id=0) | ~Q(usage__next_key="") | is_old
    )
    return list(due.order_by(F("usage__measured_at").asc(nulls_first=True), "pk"))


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
    commit.run(usage.save)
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


def current_usage(buckets: Sequence[int], *, is_exact: bool = False) -> Amount:
    """Return what buckets hold together, with later writes than the count and this node's parts.

    Objects that were replaced or deleted since then still count, unless `is_exact`: then buckets of
    up to `STEP_ROWS` versions are counted again.
    """
    if is_exact:
        _recount(buckets)
    counted = {usage.bucket_id: usage for usage in BucketUsage.objects.filter(bucket__in=buckets)}
    total = Amount(0, multipart_parts.bytes_of_parts(upload__bucket__in=buckets))
    for bucket_id in buckets:
        usage = counted.get(bucket_id)
        if usage is None or not usage.counted_to_id:
            # It was never counted, or by a release that did not note up to which row.
            usage = BucketUsage()
        newer = Amount(*_fetch_numbers(_NEWER, usage.counted_to_id, bucket_id))
        total += Amount(usage.object_count, usage.size_bytes) + newer
    return total


def uncounted_local_versions() -> dict[int, int]:
    """Return, by bucket id, how many of this region's latest writes are newer than the count."""
    rows = database.fetch_all(_UNCOUNTED_LOCAL, (settings.RS3GW_REGION,))
    return {int(bucket_id): int(count) for bucket_id, count in rows}


def _recount(buckets: Sequence[int]) -> None:
    [newest_id] = _fetch_numbers(_NEWEST)
    for bucket_id in buckets:
        usage, _ = BucketUsage.objects.get_or_create(bucket_id=bucket_id)
        if usage.next_key or usage.version_count > STEP_ROWS:
            # The worker counts it.
            continue
        usage.counting_to_id = newest_id
        _count_next_batch(usage)


def count_under_prefix(bucket: Bucket, prefix: str, **only: object) -> tuple[int, int]:
    """Count versions and delete markers whose keys start with a prefix, and their bytes."""
    versions = ObjectVersion.objects.filter(bucket=bucket, key__gte=prefix, **only)
    if prefix and (end := successor(prefix)):
        versions = versions.filter(key__lt=end)
    size = Sum("size_bytes", filter=Q(state="live"), default=0)
    sums = versions.exclude(state="tombstone").aggregate(count=Count("id"), size=size)
    return sums["count"], sums["size"]
