"""One line for each request that is answered, as far as RS3GW_ACCESS_LOG asks for it."""

import logging
from typing import Any

from django.conf import settings

from rs3gw.common import clock
from rs3gw.common.log_lines import fields

NAME = "rs3gw.access"
logger = logging.getLogger(NAME)
READS = frozenset({"GET", "HEAD", "OPTIONS"})
# An overloaded node must not fill its disk with log lines.
FAILURES_PER_SECOND = 100


class _Failures:
    """Counts the failures that were logged in the current second."""

    def __init__(self) -> None:
        self._second = self._count = 0

    def has_room(self) -> bool:
        second = int(clock.monotonic())
        if second != self._second:
            self._second, self._count = second, 0
        self._count += 1
        return self._count <= FAILURES_PER_SECOND


_failures = _Failures()


def has_changes() -> bool:
    """Return whether each change gets lines, and not only what fails."""
    return bool(settings.RS3GW_ACCESS_LOG != "errors")


def is_wanted(status: int, *, is_change: bool) -> bool:
    """Return whether a request gets a line."""
    if settings.RS3GW_ACCESS_LOG == "all":
        return True
    if status >= 500:
        return _failures.has_room()
    return bool(is_change and settings.RS3GW_ACCESS_LOG != "errors")


def write(message: str, *, method: str, status: int, started: float, **known: Any) -> None:
    """Log a request that began at `started`, by `clock.monotonic`."""
    level = logging.WARNING if status >= 500 else logging.INFO
    if not logger.isEnabledFor(level):
        return
    took_ms = round((clock.monotonic() - started) * 1000, 2)
    # Faster than `logger.log`, which looks up its caller.
    record = logging.LogRecord(NAME, level, "", 0, message, None, None)
    record.__dict__ |= fields(method=method, status=status, **known, duration_ms=took_ms)
    logger.handle(record)
