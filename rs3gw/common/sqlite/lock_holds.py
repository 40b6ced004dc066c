"""Counts how long the processes of a node hold SQLite's write lock, and how often for settings.

The counts are in the lock's file, which all of them map into memory. Only its holder changes them.
"""

import logging
import mmap
import os
import threading
import traceback
from bisect import bisect_left
from functools import cache

logger = logging.getLogger(__name__)
BOUNDS_SECONDS = (0.001, 0.005, 0.025, 0.05, 0.1, 0.25, 1.0, 5.0)
LOGGED_SECONDS = 0.5
# A count for each bound, one for longer holds, the sum in microseconds, and the count for settings.
_FILE_BYTES = 8 * (len(BOUNDS_SECONDS) + 3)


@cache
def _counters(path: str) -> memoryview:
    try:
        with os.fdopen(os.open(path, os.O_RDWR | os.O_CREAT, 0o600), "r+b", buffering=0) as file:
            size = file.seek(0, os.SEEK_END)
            file.write(bytes(max(0, _FILE_BYTES - size)))
            memory = mmap.mmap(file.fileno(), _FILE_BYTES)
    except OSError, ValueError:
        # The disk is full or fails; the write itself reports that.
        memory = mmap.mmap(-1, _FILE_BYTES)
    return memoryview(memory).cast("q")


def record(path: str, seconds: float, *, has_changed_settings: bool = False) -> None:
    """Count a hold of the lock with this file, before it is released."""
    counters = _counters(path)
    counters[bisect_left(BOUNDS_SECONDS, seconds)] += 1
    counters[-2] += int(seconds * 1e6)
    counters[-1] += has_changed_settings


def settings_changes(path: str) -> int:
    """Return how many holds have changed a table that is not in `traffic_tables`."""
    return _counters(path)[-1]


def log_long_hold(seconds: float) -> None:
    """Log a hold with the innermost function that is not part of the database layer."""
    if threading.current_thread() is threading.main_thread():
        # A migration or a restore, while the node serves nobody.
        return
    skipped = ("/django/", "/contextlib.py", "/rs3gw/common/")
    names = [f.name for f in traceback.extract_stack() if not any(s in f.filename for s in skipped)]
    logger.info(
        "other writes waited while %s (thread %s) held the database's write lock for %.1f s",
        names[-1] if names else "a change",
        threading.current_thread().name,
        seconds,
    )


def read(path: str) -> tuple[list[int], float]:
    """Return the number of holds up to each bound and above the last one, and their seconds."""
    *counts, microseconds, _ = _counters(path).tolist()
    return counts, microseconds / 1e6
