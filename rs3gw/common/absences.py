"""Delays deletions by date when days seem to have passed while the node was not running.

Such an *absence* may also be a clock that is ahead, or an old snapshot with lifecycle rules and key
deletions that were cancelled since. The node cannot tell, so it gives people time to notice.
"""

import json
import logging
from pathlib import Path
from typing import NamedTuple

from django.conf import settings

from rs3gw.common import clock, unchanged_files
from rs3gw.common.private_file import write_durably

logger = logging.getLogger(__name__)
HOUR_MS = 3_600_000
DAY_MS = 24 * HOUR_MS
NOTE_EVERY_MS = 6 * HOUR_MS
# With check hours, a running node may look at its rules only once a day.
ABSENCE_MS_MIN = 36 * HOUR_MS


class _Times(NamedTuple):
    """When the node last looked at its rules, when its last absence ended, and its length."""

    checked_ms: int = 0
    returned_ms: int = 0
    absent_ms: int = 0


def note_check() -> None:
    """Note that the node runs. Call it whenever rules and orders are looked at."""
    times, now_ms = _read(), clock.now_ms()
    if abs(now_ms - times.checked_ms) > NOTE_EVERY_MS:
        _write(times._replace(checked_ms=now_ms))


def detect() -> None:
    """Record an absence if the last check is long ago. Call it at a start or a clock jump."""
    checked_ms, now_ms = _read().checked_ms, clock.now_ms()
    limit_ms = ABSENCE_MS_MIN + settings.RS3GW_LIFECYCLE_INTERVAL_SECONDS * 1000
    if checked_ms and now_ms - checked_ms > limit_ms:
        _write(_Times(now_ms, now_ms, now_ms - checked_ms))


def is_recent() -> bool:
    """Return whether this is the node's first day after a long absence."""
    return 0 <= clock.now_ms() - _read().returned_ms < DAY_MS


def end_of_wait_ms(began_ms: int, ends_ms: int) -> int:
    """Return when a wait ends if the last absence does not count for it."""
    times = _read()
    # A clock that was set back since has shown that there was no absence.
    if not began_ms < times.returned_ms <= clock.now_ms():
        return ends_ms
    return max(ends_ms, min(ends_ms + times.absent_ms, times.returned_ms + ends_ms - began_ms))


def _read() -> _Times:
    try:
        return _Times(*json.loads(unchanged_files.read_bytes(_path())))
    except FileNotFoundError, ValueError, TypeError:
        return _Times()


def _write(times: _Times) -> None:
    try:
        write_durably(_path(), json.dumps(times))
    except OSError as error:
        # A node on a full disk must start, and must expire objects.
        logger.warning("%s cannot be written: %s", _path(), error.strerror)


def _path() -> Path:
    return Path(settings.RS3GW_DATA_DIR) / "last-check.json"
