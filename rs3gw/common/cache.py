"""A cache for rows that every request needs and that rarely change: buckets, users, access keys.

Code that changes such a row calls `invalidate`. That writes new random bytes into a small file
which all processes of the node have mapped into memory, so each of them reads the row again at its
next request. Values also expire after `FRESH_SECONDS`, in case a process dies right after a commit.
"""

from collections.abc import Callable
from contextlib import suppress
from functools import update_wrapper

from django.db import OperationalError, transaction

from rs3gw.common import clock, database, process_state, traffic_tables, version_files

FILE_NAME = "cache-version"
FRESH_SECONDS = 1.0
UNCHANGED_SECONDS = 300.0
ENTRIES_MAX = 10_000


class CachedByName[T]:
    """The results of a function, each with the version and the time at which it was read."""

    def __init__(self, read: Callable[[str], T], seconds: float | None) -> None:
        update_wrapper(self, read, updated=())
        self.read, self._seconds = read, seconds
        self._values: dict[str, tuple[bytes, float, T]] = process_state.resettable({})

    def __call__(self, name: str) -> T:
        # The version is taken first: what was read during a change is out of date afterwards.
        seen = version_files.mapped(FILE_NAME)[:]
        now, known = clock.monotonic(), self._values.get(name)
        if (
            known is not None
            and known[0] == seen
            and 0 <= now - known[1] < (self._seconds or FRESH_SECONDS)
        ):
            return known[2]
        return self.load(name, seen, now)

    def load(self, name: str, seen: bytes, now: float) -> T:
        value = self.read(name)
        # Other threads will answer from it without asking the database. Reads go on if the
        # disk fails.
        with suppress(OperationalError):
            database.wait_for_local_sync()
        if len(self._values) >= ENTRIES_MAX:
            self._values.clear()
        # Anonymous clients can ask for any name, so long ones are not cached.
        if len(name) <= 128:
            self._values[name] = (seen, now, value)
        return value


def cached[T](read: Callable[[str], T], seconds: float | None = None) -> Callable[[str], T]:
    """Cache a function that reads by name. Threads share its results and must not change them."""
    return CachedByName(read, seconds)


def cached_until_changed[T](read: Callable[[str], T]) -> Callable[[str], T]:
    """The same for a check that must add no query to requests: its values last for minutes."""
    return cached(read, UNCHANGED_SECONDS)


class Expiring[T]:
    """A single value that this process reads again after `seconds`; `invalidate` ignores it."""

    def __init__(self, read: Callable[[], T], seconds: float) -> None:
        self._read = read
        self.seconds = seconds
        self._read_at = float("-inf")
        self._known: tuple[T, bool] | None = None
        process_state.on_reset(self.forget)

    def get(self) -> T:
        now, known = clock.monotonic(), self._known
        if known is None or not 0 <= now - self._read_at < self.seconds:
            # Other threads use the old value while this one reads.
            self._read_at = now
            known = self._known = traffic_tables.run_and_watch(self._read)
        elif known[1]:
            traffic_tables.record_use()
        return known[0]

    def forget(self) -> None:
        self._read_at = float("-inf")
        self._known = None


def invalidate() -> None:
    """Empty the caches of all processes, now and when the current transaction is committed."""
    forget()
    # Until then, other threads still read and cache the old row.
    transaction.on_commit(forget)


def version() -> bytes:
    """Return a value that is another one after each `invalidate`."""
    return version_files.mapped(FILE_NAME)[:]


@process_state.on_reset
def forget() -> None:
    """Empty the caches of all processes now."""
    version_files.renew(FILE_NAME)
