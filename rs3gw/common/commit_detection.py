"""Tells whether anything was committed, so that unchanged data is not read again.

Changes of settings are told from those of `traffic_tables`. With SQLite this needs no system call.
PostgreSQL is asked once a second, and answers from its memory.
"""

import math
from collections.abc import Callable, Hashable
from dataclasses import dataclass
from functools import partial, update_wrapper
from typing import Any, NamedTuple

from rs3gw.common import clock, database, process_state, traffic_tables
from rs3gw.common.postgresql import commit_markers
from rs3gw.common.sqlite import lock_holds, wal_index

# Longer than other caches keep rows, and than reports of other nodes wait to be stored.
QUIET_SECONDS = 6.0
# Changes of settings by other programs are not counted, so any commit counts as one this often.
RECHECK_SECONDS = 60.0
RESULTS_MAX = 1000


@dataclass(slots=True)
class _LastChange:
    """The latest marker, and when this process first saw it."""

    seen: tuple[object, float] = (None, -math.inf)

    def clear(self) -> None:
        self.seen = (None, -math.inf)

    def if_quiet(self, read_marker: Callable[[], object | None]) -> object | None:
        """Return a marker if it has been the same for `QUIET_SECONDS`, else None."""
        now, (last, since) = clock.monotonic(), self.seen
        # A busy node does not even look.
        if 0 <= now - since < QUIET_SECONDS or (current := read_marker()) is None:
            return None
        if current != last:
            self.seen = (current, now)
            return None
        return current


class Marks(NamedTuple):
    """The markers of all tables and of the settings; None for one that cannot be relied on."""

    everything: object | None = None
    settings: object | None = None

    def is_unchanged_at(self, now: Marks) -> bool:
        """Return whether what was read under these markers is still current."""
        is_same = self.settings is not None and self.settings == now.settings
        return is_same or (self.everything is not None and self.everything == now.everything)


_last_change = process_state.resettable(_LastChange())
_last_settings_change = process_state.resettable(_LastChange())
_last_recheck = process_state.resettable(_LastChange())


def is_marker_in_memory() -> bool:
    """Return whether `marker` only reads memory, so that it is cheap and cannot block."""
    return database.thread_connection().settings_dict["NAME"] in wal_index.opened


def marker() -> object | None:
    """Return a value that changes with every commit; None while this thread may read older data.

    Read it before the queries whose results you want to cache.
    """
    connection: Any = database.thread_connection()
    if connection.in_atomic_block:
        return None
    if connection.vendor != "sqlite":
        return commit_markers.EVERYTHING.read()
    if connection.open_iterators:
        return None
    path = connection.settings_dict["NAME"]
    if path not in wal_index.opened:
        if connection.is_in_memory_db():
            return None
        # The first connection turns the write-ahead log on.
        connection.ensure_connection()
        wal_index.open_once(path)
    return path, wal_index.opened[path].header[:]


def settings_marker() -> object | None:
    """Like `marker`, but commits that change only traffic tables leave it as it is."""
    changes = _settings_changes()
    return marker() if changes is None else (changes, _recheck_marker())


def _settings_changes() -> object | None:
    connection = database.thread_connection()
    if connection.vendor != "sqlite":
        return None if connection.in_atomic_block else commit_markers.SETTINGS.read()
    if not is_marker_in_memory() or marker() is None:
        return None
    path = connection.settings_dict["NAME"]
    return path, lock_holds.settings_changes(f"{path}.lock")


def _recheck_marker() -> object | None:
    now = clock.monotonic()
    if not 0 <= now - _last_recheck.seen[1] < RECHECK_SECONDS:
        _last_recheck.seen = (marker(), now)
    return _last_recheck.seen[0]


def quiet_marker() -> object | None:
    """Return `marker` if it has been the same for `QUIET_SECONDS`, else None."""
    return _last_change.if_quiet(marker)


def quiet_settings_marker() -> object | None:
    """The same for `settings_marker`."""
    changes = _last_settings_change.if_quiet(_settings_changes)
    return None if changes is None else (changes, _recheck_marker())


def quiet_marks() -> Marks:
    return Marks(quiet_marker(), quiet_settings_marker())


def known_marks() -> Marks:
    """Return marks to compare earlier `quiet_marks` with; it never waits for PostgreSQL."""
    if is_marker_in_memory():
        return quiet_marks()
    rechecked, rechecked_at = _last_recheck.seen
    is_rechecked = 0 <= clock.monotonic() - rechecked_at < RECHECK_SECONDS
    changes = commit_markers.SETTINGS.known() if is_rechecked else None
    return Marks(commit_markers.EVERYTHING.known(), changes and (changes, rechecked))


def cached_while_quiet[**P, T](
    read: Callable[P, T],
    *,
    is_lasting: Callable[[T], bool] = lambda _: True,
    marks: Callable[[], Marks] = quiet_marks,
) -> Callable[P, T]:
    """Cache a function of the database's contents until the next commit that concerns it.

    Commits of traffic concern only a function that has read such a table. Callers must not change
    its results.

    Args:
        is_lasting: Returns False for a result that changes with time, such as an age.
        marks: Must change with all that the function reads. With the default, the function is
            called each time for `QUIET_SECONDS` after a commit.
    """
    return CachedByMarks(read, is_lasting, marks)


class CachedByMarks[**P, T]:
    """The results of a function, each with the marks under which it was read."""

    def __init__(
        self, read: Callable[P, T], is_lasting: Callable[[T], bool], marks: Callable[[], Marks]
    ) -> None:
        update_wrapper(self, read, updated=())
        self.read, self._is_lasting, self._marks = read, is_lasting, marks
        self._results: dict[Hashable, tuple[Marks, bool, T]] = process_state.resettable({})

    def __call__(self, *args: P.args, **kwargs: P.kwargs) -> T:
        marks, key = self._marks(), (args, *kwargs.items())
        known = self._results.get(key)
        if known is None or not known[0].is_unchanged_at(marks):
            return self.load(key, marks, partial(self.read, *args, **kwargs))
        if known[1]:
            traffic_tables.record_use()
        return known[2]

    def load(self, key: Hashable, marks: Marks, read: Callable[[], T]) -> T:
        result, uses_traffic = traffic_tables.run_and_watch(read)
        if len(self._results) >= RESULTS_MAX:
            self._results.clear()
        marks = Marks(marks.everything) if uses_traffic else marks
        may_roll_back = database.thread_connection().in_atomic_block
        if marks != Marks() and not may_roll_back and self._is_lasting(result):
            self._results[key] = (marks, uses_traffic, result)
        return result
