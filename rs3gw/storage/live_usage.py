"""What a bucket or an account holds now, for quotas.

An account may have thousands of buckets. So their total stays in memory until the worker changes
the sums, and only the buckets with newer changes are read.
"""

from typing import Literal, NamedTuple

from rs3gw.common import cache, clock, database
from rs3gw.storage import usage
from rs3gw.storage.core.quotas import Amount
from rs3gw.storage.selectors import SERVED_STATES
from rs3gw.storage.usage_sums import WHOLE

ATTEMPTS_MAX = 5
TOTAL_SECONDS_MAX = 60.0
_IS_SERVED = "b.state IN ({})".format(", ".join(f"'{state}'" for state in SERVED_STATES))
_REVISION = "SELECT COALESCE(MAX(revision), 0) FROM storage_usagestate"
# A restore brings figures without sums. The changes then have all rows of the bucket.
_TOTAL = (
    f"SELECT ({_REVISION}), COALESCE(SUM(u.object_count), 0), COALESCE(SUM(u.size_bytes), 0) "  # noqa: S608
    "FROM storage_bucket b JOIN storage_bucketusage u ON u.bucket_id = b.id WHERE EXISTS "
    f"(SELECT 1 FROM storage_usagesum s WHERE s.bucket_id = b.id AND s.span = {WHOLE}) AND "
)
_MARK = (
    f"SELECT ({_REVISION}), SUM(removals) FROM storage_usagechange c WHERE removals > 0 "  # noqa: S608
    "AND (SELECT {} FROM storage_bucket b WHERE b.id = c.bucket_id)"
)


class _Total(NamedTuple):
    cache_version: bytes
    revision: int
    amount: Amount
    expires_at: float

    @property
    def is_outdated(self) -> bool:
        # Each change of a bucket invalidates the cache, but only on the machine that makes it.
        return self.cache_version != cache.version() or clock.monotonic() >= self.expires_at


class LiveUsage:
    """The contents of the buckets of one quota, without unfinished uploads; thread-safe."""

    def __init__(self, kind: Literal["bucket", "account"], name: str) -> None:
        self._condition = f"b.{'name' if kind == 'bucket' else 'owner'} = %s AND {_IS_SERVED}"
        self._name = name
        self._total: _Total | None = None

    def mark(self) -> object:
        """Return a value that changes when anything is deleted; it costs far less than `read`."""
        return cache.version(), database.fetch_all(_MARK.format(self._condition), (self._name,))

    def read(self) -> Amount:
        total = self._total
        for _ in range(ATTEMPTS_MAX):
            if total is None or total.is_outdated:
                total = self._total = self._read_total()
            changed = usage.changed_buckets(self._condition, self._name).values()
            amount = sum((one.now.amount - one.before.amount for one in changed), total.amount)
            if database.fetch_all(_REVISION, ())[0][0] == total.revision:
                break
            total = None
        return amount

    def _read_total(self) -> _Total:
        version, expires_at = cache.version(), clock.monotonic() + TOTAL_SECONDS_MAX
        [(revision, objects, size)] = database.fetch_all(_TOTAL + self._condition, (self._name,))
        return _Total(version, revision, Amount(int(objects), int(size)), expires_at)
