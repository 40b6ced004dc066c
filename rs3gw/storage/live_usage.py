"""What a set of buckets holds now, for quotas: their last count, and the index rows since then.

An account may have thousands of buckets. So their figures stay in memory, and only those of buckets
with new index rows are read again.
"""

import threading
from collections.abc import Callable, Collection, Iterable, Iterator, Sequence
from typing import NamedTuple

from rs3gw.common import cache, clock, database
from rs3gw.storage import usage
from rs3gw.storage.core.quotas import Amount

# A few changes add no index row, and PostgreSQL may commit a row long after it gave it an id.
RELOAD_SECONDS = 60.0
BUCKETS_PER_QUERY = 256
_EMPTY = Amount()
_COUNTS = (
    "SELECT bucket_id, object_count, size_bytes, version_count, counted_to_id, "
    "CASE WHEN next_key = '' THEN through_id ELSE 0 END FROM storage_bucketusage WHERE bucket_id IN"
)
_NOT_EMPTY = (
    "SELECT k.column1 FROM {keys} k "
    "WHERE EXISTS (SELECT 1 FROM storage_objectversion v WHERE v.bucket_id = k.column1)"
)


class _Count(NamedTuple):
    """The columns of `BucketUsage` that are needed here; all 0 if there is no valid count."""

    objects: int = 0
    size_bytes: int = 0
    versions: int = 0
    counted_to_id: int = 0
    through_id: int = 0


class LiveUsage:
    """The contents of the buckets of one quota, without unfinished uploads; thread-safe."""

    def __init__(self, list_buckets: Callable[[], Iterable[int]]) -> None:
        self._list_buckets = list_buckets
        self._cache_version = b""
        self._lock = threading.Lock()
        self._buckets: frozenset[int] = frozenset()
        self._amounts: dict[int, Amount] = {}
        self._total = Amount()
        # Buckets whose amount may include objects that were replaced or deleted.
        self._estimated: set[int] = set()
        self._newest_id = self._previous_id = 0
        self._reload_at = float("-inf")

    def read(self, *, is_exact: bool = False) -> Amount:
        """Return what the buckets hold together.

        Objects that were replaced or deleted since the last count are included, unless `is_exact`:
        then changed buckets of up to `usage.STEP_ROWS` versions are counted again.
        """
        with self._lock:
            newest_id = usage.newest_row_id()
            try:
                stale = self._stale_buckets() | (self._estimated if is_exact else set())
                self._reload(sorted(stale), newest_id, is_exact=is_exact)
            except BaseException:
                self._reload_at = float("-inf")
                raise
            # A row gets its id before its commit, so the next read looks at these rows again.
            self._previous_id, self._newest_id = self._newest_id or newest_id, newest_id
            return self._total

    def _stale_buckets(self) -> set[int]:
        stale: set[int] = set()
        if clock.monotonic() > self._reload_at:
            self._reload_at, self._newest_id = clock.monotonic() + RELOAD_SECONDS, 0
            self._amounts, self._total, self._estimated = {}, Amount(), set()
            self._buckets, self._cache_version = frozenset(), b""
        else:
            stale = {
                one for one in usage.changed_buckets(self._previous_id) if one in self._buckets
            }
        # Each change of a bucket invalidates the cache.
        if (version := cache.version()) != self._cache_version:
            known, self._buckets = self._buckets, frozenset(self._list_buckets())
            self._cache_version = version
            for bucket_id in known - self._buckets:
                self._set(bucket_id, _EMPTY, is_estimate=False)
            stale = (stale & self._buckets) | (self._buckets - known)
        return stale

    def _reload(self, buckets: Sequence[int], newest_id: int, *, is_exact: bool) -> None:
        counts = _read_counts(buckets)
        changed = _changed_since_count(counts)
        for bucket_id, count in counts.items():
            counted = Amount(count.objects, count.size_bytes)
            if bucket_id not in changed:
                self._set(bucket_id, counted if count.through_id else Amount(), is_estimate=False)
            elif not count.counted_to_id or (is_exact and count.versions <= usage.STEP_ROWS):
                self._set(bucket_id, usage.sum_rows(bucket_id), is_estimate=False)
            else:
                after_id = max(count.counted_to_id, count.through_id)
                is_recent = newest_id - after_id <= count.versions
                newer = usage.sum_rows(bucket_id, after_id=after_id, is_recent=is_recent)
                self._set(bucket_id, counted + newer, is_estimate=True)

    def _set(self, bucket_id: int, amount: Amount, *, is_estimate: bool) -> None:
        if amount != (before := self._amounts.get(bucket_id, _EMPTY)):
            self._total += amount - before
            self._amounts[bucket_id] = amount
        if is_estimate:
            self._estimated.add(bucket_id)
        else:
            self._estimated.discard(bucket_id)


def _chunks(buckets: Sequence[int]) -> Iterator[Sequence[int]]:
    for start in range(0, len(buckets), BUCKETS_PER_QUERY):
        yield buckets[start : start + BUCKETS_PER_QUERY]


def _read_counts(buckets: Sequence[int]) -> dict[int, _Count]:
    counts = dict.fromkeys(buckets, _Count())
    for some in _chunks(buckets):
        for bucket_id, *values in database.fetch_where_in(_COUNTS, (), some):
            # Releases before 807d75d1 did not always note up to which row it had counted.
            if (count := _Count(*values)).counted_to_id:
                counts[bucket_id] = count
    return counts


def _changed_since_count(counts: dict[int, _Count]) -> Collection[int]:
    """Return the buckets that may differ from their count, without empty ones that await one."""
    unchanged_until = [count.through_id for count in counts.values() if count.through_id]
    changed = set(usage.changed_buckets(min(unchanged_until)) if unchanged_until else ())
    for some in _chunks([one for one, count in counts.items() if not count.through_id]):
        changed.update(one for (one,) in database.fetch_for_each(_NOT_EMPTY, some, ()))
    return changed
