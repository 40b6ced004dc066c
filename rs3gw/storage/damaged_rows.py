"""Collects the damaged index rows that this process finds.

`replication.repair.index_repair` copies them from another member. The scrub finds all others.
"""

import logging
import threading
from functools import lru_cache

from django.db.migrations.recorder import MigrationRecorder

from rs3gw.common import process_state

logger = logging.getLogger(__name__)
REPORTED_MAX = 1000
OVERLAP_SECONDS = 3600.0
_FIRST, _OWN = "0001_initial", "0010_rows_know_themselves"
_reported: set[int] = process_state.resettable(set())
_logged: set[int] = process_state.resettable(set())
_lock = threading.Lock()


def report(row_id: int) -> None:
    """Remember a damaged row, and log it once."""
    with _lock:
        if len(_reported) < REPORTED_MAX:
            _reported.add(row_id)
        is_new = row_id not in _logged and len(_logged) < REPORTED_MAX
        if is_new:
            _logged.add(row_id)
    if is_new:
        logger.error("row %s of the index is damaged: its checksums do not match", row_id)


def pop_reported() -> set[int]:
    """Return and clear the rows that were reported since the last call."""
    with _lock:
        found = set(_reported)
        _reported.clear()
    return found


@process_state.resettable
@lru_cache(maxsize=1)
def checksums_start_time() -> float:
    """Return from when on rows get sums, in seconds since 1970.

    After an upgrade, a process may go on with its old code for a moment. It changes rows but
    not their sums, so good rows would look damaged.
    """
    migrations = MigrationRecorder.Migration.objects.filter(app="storage", name__in=[_FIRST, _OWN])
    applied = {name: at.timestamp() for name, at in migrations.values_list("name", "applied")}
    is_new_node = applied[_OWN] - applied[_FIRST] < OVERLAP_SECONDS
    return 0.0 if is_new_node else applied[_OWN] + OVERLAP_SECONDS
