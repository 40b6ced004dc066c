"""How much each bucket holds.

Triggers note each change of the index in `UsageChange`, and the worker moves those into `UsageSum`.
Both together are exact at any moment. `BucketUsage` has the figures as of the worker's last run,
for lists that sort and add up many buckets. `usage_recount` checks the sums.
"""

from collections import defaultdict
from collections.abc import Iterable
from typing import NamedTuple

from django.conf import settings
from django.db.models import Count, Q, Sum

from rs3gw.common import clock, database
from rs3gw.storage import commit, usage_recount, usage_sums
from rs3gw.storage.core.key_order import successor
from rs3gw.storage.core.usage_tally import TOMBSTONE, Contents, Tally, add_up, contents_of
from rs3gw.storage.models import Bucket, ObjectVersion
from rs3gw.storage.usage_sums import WHOLE

STEP_ROWS = 20_000
BUCKETS_PER_QUERY = 256
_NEWEST = "SELECT COALESCE(MAX(id), 0) FROM storage_objectversion"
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
# A bucket's sum and its changes, in one statement so that both are of the same moment.
_SUM_AND_CHANGES = (
    "SELECT {id}, "  # noqa: S608  (our own columns)
    f"(SELECT tally FROM storage_usagesum s WHERE s.bucket_id = {{id}} AND s.span = {WHOLE}), "
    "origin, kind, SUM(versions), SUM(size_bytes), MIN(first_hlc) "
    "FROM {source} GROUP BY {id}, origin, kind"
)
_OF_BUCKETS = _SUM_AND_CHANGES.format(
    id="k.id",
    source="(SELECT DISTINCT column1 AS id FROM {keys} w) k "
    "LEFT JOIN storage_usagechange c ON c.bucket_id = k.id",
)
_OF_CHANGED = _SUM_AND_CHANGES.format(
    id="c.bucket_id",
    source="storage_usagechange c WHERE (SELECT {} FROM storage_bucket b WHERE b.id = c.bucket_id)",
)
_TOMBSTONES = (
    f"SELECT tally, 0 FROM storage_usagesum WHERE span = {WHOLE} UNION ALL "  # noqa: S608
    f"SELECT NULL, versions FROM storage_usagechange WHERE kind = {TOMBSTONE}"
)


class Change(NamedTuple):
    """A bucket at the worker's last run and now."""

    before: Contents
    now: Contents


def of_buckets(bucket_ids: Iterable[int]) -> dict[int, Contents]:
    """Return what each bucket holds now, whatever its size; an estimate unless `is_exact()`."""
    ids, found = list(bucket_ids), {}
    for start in range(0, len(ids), BUCKETS_PER_QUERY):
        rows = database.fetch_for_each(_OF_BUCKETS, ids[start : start + BUCKETS_PER_QUERY], ())
        found.update({pk: change.now for pk, change in _to_changes(rows).items()})
    return found


def of_bucket(bucket: Bucket) -> Contents:
    return of_buckets([bucket.pk])[bucket.pk]


def versions_and_bytes(bucket_ids: Iterable[int]) -> tuple[int, int]:
    """Return how many versions and delete markers these buckets have together, and their bytes."""
    found = of_buckets(bucket_ids).values()
    return sum(one.version_count for one in found), sum(one.size_bytes for one in found)


def has_rows_from(region: str, bucket_id: int) -> bool:
    """Return whether a bucket has a version or a tombstone that a region has written."""
    if not is_exact():
        return ObjectVersion.objects.filter(bucket_id=bucket_id, origin_region=region).exists()
    _, tally = _to_tallies(database.fetch_for_each(_OF_BUCKETS, [bucket_id], ()))[bucket_id]
    return any(group.origin == region for group in tally)


def tombstone_count() -> int:
    """Return how many tombstones all buckets have; too few unless `is_exact()`."""
    count = 0
    for text, added in database.fetch_all(_TOMBSTONES, ()):
        count += added + sum(g.versions for g in usage_sums.parse(text) if g.kind == TOMBSTONE)
    return max(0, count)


def is_exact() -> bool:
    """Return whether the rows from before an upgrade have been counted."""
    return not usage_sums.read_state().is_filling


def changed_buckets(condition: str = "TRUE", *parameters: object) -> dict[int, Change]:
    """Return the buckets `b` that meet an SQL condition, and are newer than their `BucketUsage`."""
    return _to_changes(database.fetch_all(_OF_CHANGED.format(condition), parameters))


def _to_changes(rows: list[database.Row]) -> dict[int, Change]:
    region = settings.RS3GW_REGION
    return {
        pk: Change(contents_of(before, region), contents_of(now, region))
        for pk, (before, now) in _to_tallies(rows).items()
    }


def _to_tallies(rows: list[database.Row]) -> dict[int, tuple[Tally, Tally]]:
    """Return the sum of each bucket without its changes, and with them."""
    sums = {row[0]: usage_sums.parse(row[1]) for row in rows}
    added: dict[int, Tally] = defaultdict(list)
    for pk, _, *values in rows:
        if values[0] is not None:
            added[pk].append(usage_sums.to_group(values))
    return {pk: (tally, add_up(tally + added[pk])) for pk, tally in sums.items()}


def measure(*, seconds_max: float = usage_recount.FILL_TURN_SECONDS) -> None:
    """Bring the sums and `BucketUsage` up to date, as far as the time allows."""
    ends_at, has_more = clock.monotonic() + seconds_max, usage_sums.has_changes()
    while has_more:
        has_more, wrong_spans = commit.run(usage_sums.apply_changes)
        for span in wrong_spans:
            usage_recount.correct_span(span)
        has_more &= clock.monotonic() < ends_at
    usage_recount.fill(ends_at)


def batch_end_key(bucket_id: int, start: str) -> str | None:
    """Return the key that is about `STEP_ROWS` versions after `start`; None if there is none."""
    row = database.fetch_one(_END_OF_STEP, (bucket_id, start, STEP_ROWS))
    if row is None:
        return None
    # If one key has more versions than a step has rows, go on with the least key after it.
    return start + "\x01" if row[0] == start else str(row[0])


def newest_row_id() -> int:
    return int(database.fetch_all(_NEWEST, ())[0][0])


def count_under_prefix(
    bucket: Bucket, prefix: str, rows_max: int | None = None, /, **only: object
) -> tuple[int, int]:
    """Count versions and delete markers whose keys start with a prefix, and their bytes.

    Args:
        rows_max: Stop after so many. A whole bucket needs no counting, so it may give more.
    """
    if not prefix and not only and is_exact():
        return versions_and_bytes([bucket.pk])
    versions = ObjectVersion.objects.filter(bucket=bucket, key__gte=prefix, **only)
    if prefix and (end := successor(prefix)):
        versions = versions.filter(key__lt=end)
    if "state" not in only:
        versions = versions.exclude(state="tombstone")
    size = Sum("size_bytes", filter=Q(state="live"), default=0)
    sums = versions.order_by("key")[:rows_max].aggregate(count=Count("id"), size=size)
    return sums["count"], sums["size"]
