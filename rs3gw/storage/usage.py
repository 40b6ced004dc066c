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
from dataclasses import dataclass
from datetime import timedelta

from django.db.models import Count, F, Min, Q, Sum

from rs3gw.common import clock, database, process_state
from rs3gw.storage import commit, uploads
from rs3gw.storage.core.key_order import successor
from rs3gw.storage.core.quotas import Amount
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
_SUMS = (
    f"SELECT {_OBJECTS}, COUNT(*), {_BYTES} FROM storage_objectversion "  # noqa: S608
    f"WHERE {_SHOWN} AND {_IS_VERSION} AND id <= %s {{upper}}"
)
# The plus keeps the planner from reading all rows of the bucket: there are few new ones.
_NEWER = (
    f"SELECT {_OBJECTS}, {_BYTES} FROM storage_objectversion "  # noqa: S608
    f"WHERE id > %s AND +bucket_id = %s AND {_IS_VERSION}"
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
            if _count_step(usage):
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


def _count_step(usage: BucketUsage) -> bool:
    """Count the next rows of a bucket; return whether it was the last step."""
    start = usage.next_key
    row = database.fetch_one(_END_OF_STEP, (usage.bucket_id, start, STEP_ROWS))
    end = None if row is None else str(row[0])
    if end == start:
        # One key has more versions than a step has rows; this is the least key after it.
        end = start + "\x01"
    upper = "" if end is None else "AND key < %s"
    bound = [] if end is None else [end]
    objects, versions, size_bytes = _fetch_numbers(
        _SUMS.format(upper=upper), usage.bucket_id, start, usage.counting_to_id, *bound
    )
    usage.counted_objects += objects
    usage.counted_versions += versions
    usage.counted_bytes += size_bytes
    if end is None:
        _finish(usage)
    else:
        usage.next_key = end
    commit.run(usage.save)
    return end is None


def _finish(usage: BucketUsage) -> None:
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
    total = Amount(0, uploads.bytes_of_parts(upload__bucket__in=buckets))
    for bucket_id in buckets:
        usage = counted.get(bucket_id)
        if usage is None or not usage.counted_to_id:
            # It was never counted, or by a release that did not note up to which row.
            usage = BucketUsage()
        newer = Amount(*_fetch_numbers(_NEWER, usage.counted_to_id, bucket_id))
        total += Amount(usage.object_count, usage.size_bytes) + newer
    return total


def _recount(buckets: Sequence[int]) -> None:
    [newest_id] = _fetch_numbers(_NEWEST)
    for bucket_id in buckets:
        usage, _ = BucketUsage.objects.get_or_create(bucket_id=bucket_id)
        if usage.next_key or usage.version_count > STEP_ROWS:
            # The worker counts it.
            continue
        usage.counting_to_id = newest_id
        _count_step(usage)


def count_under_prefix(bucket: Bucket, prefix: str, **only: object) -> tuple[int, int]:
    """Count versions and delete markers whose keys start with a prefix, and their bytes."""
    versions = ObjectVersion.objects.filter(bucket=bucket, key__gte=prefix, **only)
    if prefix and (end := successor(prefix)):
        versions = versions.filter(key__lt=end)
    size = Sum("size_bytes", filter=Q(state="live"), default=0)
    sums = versions.exclude(state="tombstone").aggregate(count=Count("id"), size=size)
    return sums["count"], sums["size"]
