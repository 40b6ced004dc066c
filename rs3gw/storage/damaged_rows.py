"""Rows of the index that are not what was written: who meets one says so here.

`replication.repair.index_repair` takes them again from a member that has them. What is noted is
known to this process alone; the scrub finds every row.
"""

import logging
import threading
from functools import lru_cache

from django.db.migrations.recorder import MigrationRecorder

logger = logging.getLogger(__name__)
NOTED_MAX = 1000
OVERLAP_SECONDS = 3600.0
_FIRST, _OWN = "0001_initial", "0010_rows_know_themselves"
_noted: set[int] = set()
_told: set[int] = set()
_lock = threading.Lock()


def note(row_id: int) -> None:
    """Note a row that was met; the log tells of it once."""
    with _lock:
        if len(_noted) < NOTED_MAX:
            _noted.add(row_id)
        is_new = row_id not in _told and len(_told) < NOTED_MAX
        if is_new:
            _told.add(row_id)
    if is_new:
        logger.error("row %s of the index is damaged: it does not have its sums", row_id)


def take_noted() -> set[int]:
    """Return the rows that were noted since this was asked last."""
    with _lock:
        found = set(_noted)
        _noted.clear()
    return found


@lru_cache(maxsize=1)
def sums_begin_at() -> float:
    """Return from when on rows get sums, in seconds since 1970.

    After an upgrade, a process of the former release may go on for a moment. It changes rows but
    not their sums, so good rows would look damaged.
    """
    migrations = MigrationRecorder.Migration.objects.filter(app="storage", name__in=[_FIRST, _OWN])
    applied = {name: at.timestamp() for name, at in migrations.values_list("name", "applied")}
    is_new_node = applied[_OWN] - applied[_FIRST] < OVERLAP_SECONDS
    return 0.0 if is_new_node else applied[_OWN] + OVERLAP_SECONDS
