"""Tells whether anything was committed, so that unchanged data is not read again.

With SQLite this needs no system call. PostgreSQL answers from its memory.
"""

import math
import mmap
import os
import sqlite3
import threading
from collections.abc import Callable, Hashable
from dataclasses import dataclass
from functools import wraps
from typing import Any, ParamSpec, TypeVar

from rs3gw.common import clock, database, process_state

P = ParamSpec("P")
T = TypeVar("T")
# Longer than other caches keep rows, and than reports of other nodes wait to be stored.
QUIET_SECONDS = 6.0
RESULTS_MAX = 1000
# Both copies of the header of SQLite's WAL index, which counts commits.
_HEADER_BYTES = 96
# PostgreSQL's snapshot changes with every commit.
_SNAPSHOT = "SELECT CAST(txid_current_snapshot() AS text)"


class _WalIndex:
    """The header of a SQLite database's `-shm` file, mapped into memory.

    Closing that file would release all locks of this process on it, so it is never closed.
    """

    def __init__(self, path: str) -> None:
        # While a connection is open, SQLite neither deletes nor truncates the file.
        self._connection = sqlite3.connect(path, check_same_thread=False)
        self._connection.execute("PRAGMA data_version").fetchall()
        file = os.open(f"{os.path.realpath(path)}-shm", os.O_RDONLY | os.O_CLOEXEC)
        self.header = mmap.mmap(file, _HEADER_BYTES, access=mmap.ACCESS_READ)


@dataclass(slots=True)
class _LastChange:
    """The latest marker, and when this process first saw it."""

    seen: tuple[object, float] = (None, -math.inf)

    def clear(self) -> None:
        self.seen = (None, -math.inf)


_opening = threading.Lock()
_wal_indexes: dict[str, _WalIndex] = {}
_last_change = process_state.resettable(_LastChange())


def is_marker_in_memory() -> bool:
    """Return whether `marker` is free, and cannot block."""
    return database.thread_connection().settings_dict["NAME"] in _wal_indexes


def marker() -> object | None:
    """Return a value that changes with every commit; None while this thread may read older data.

    Read it before the queries whose results you want to cache.
    """
    connection: Any = database.thread_connection()
    if connection.in_atomic_block:
        return None
    if connection.vendor != "sqlite":
        with connection.cursor() as cursor:
            cursor.execute(_SNAPSHOT)
            return str(cursor.fetchone()[0])
    if connection.open_iterators:
        return None
    path = connection.settings_dict["NAME"]
    if path not in _wal_indexes:
        if connection.is_in_memory_db():
            return None
        # The first connection turns the write-ahead log on.
        connection.ensure_connection()
        with _opening:
            if path not in _wal_indexes:
                _wal_indexes[path] = _WalIndex(str(path))
    return path, _wal_indexes[path].header[:]


def quiet_marker() -> object | None:
    """Return `marker` if it has been the same for `QUIET_SECONDS`, else None."""
    now, (last, since) = clock.monotonic(), _last_change.seen
    # A busy node does not even look.
    if 0 <= now - since < QUIET_SECONDS or (current := marker()) is None:
        return None
    if current != last:
        _last_change.seen = (current, now)
        return None
    return current


def cached_while_quiet(
    read: Callable[P, T], *, is_lasting: Callable[[T], bool] = lambda _: True
) -> Callable[P, T]:
    """Cache a function of the database's contents until the next commit.

    A busy node calls the function each time. Callers must not change its results.

    Args:
        is_lasting: Returns False for a result that changes with time, such as an age.
    """
    results: dict[Hashable, tuple[object, T]] = process_state.resettable({})

    @wraps(read)
    def lookup(*args: P.args, **kwargs: P.kwargs) -> T:
        mark, key = quiet_marker(), (args, *kwargs.items())
        known = results.get(key)
        if known is not None and known[0] == mark:
            return known[1]
        result = read(*args, **kwargs)
        if len(results) >= RESULTS_MAX:
            results.clear()
        if mark is not None and is_lasting(result):
            results[key] = (mark, result)
        return result

    return lookup
