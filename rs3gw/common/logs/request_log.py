"""Logs one line for each request that RS3GW_ACCESS_LOG selects."""

import logging
from typing import Any

from django.conf import settings

from rs3gw.common import clock
from rs3gw.common.logs import log_format

logger = logging.getLogger("rs3gw.access")
READS = frozenset({"GET", "HEAD", "OPTIONS"})
# An overloaded node must not fill its disk with log lines.
FAILURES_PER_SECOND = 100


class _FailureRateLimiter:
    """Counts the failures that were logged in the current second."""

    def __init__(self) -> None:
        self._second = self._count = 0

    def try_acquire(self) -> bool:
        second = int(clock.monotonic())
        if second != self._second:
            self._second, self._count = second, 0
        self._count += 1
        return self._count <= FAILURES_PER_SECOND


_failures = _FailureRateLimiter()


def is_change_logging_enabled() -> bool:
    """Return whether all changes are logged, and not only failures."""
    return bool(settings.RS3GW_ACCESS_LOG != "errors")


def should_log(status: int, *, is_change: bool) -> bool:
    """Return whether to log a request."""
    if settings.RS3GW_ACCESS_LOG == "all":
        return True
    if status >= 500:
        return _failures.try_acquire()
    return bool(is_change and settings.RS3GW_ACCESS_LOG != "errors")


def write(message: str, *, started: float, **known: Any) -> None:
    """Log a request and its `status`; it began at `started`, by `clock.monotonic`."""
    known["duration_ms"] = int((clock.monotonic() - started) * 100_000) / 100
    level = logging.WARNING if known["status"] >= 500 else logging.INFO
    log_format.write(logger, level, message, known)
