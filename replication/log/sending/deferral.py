"""Collects a stream of writes for a moment, for a member that no client's answer waits for.

A batch costs far more than another event in it. The member agrees unless its own clients are
reading these writes; notes tell it which ones it must fetch.
"""

from replication.log.core.promises import DEFER_SECONDS
from rs3gw.common import clock

# A stream of writes is so many batches in a row, with pauses no longer than this.
STREAM_BATCHES = 8
STREAM_PAUSE_SECONDS = 0.1


class Deferral:
    """The pace of one sender's batches to one member."""

    def __init__(self) -> None:
        self._answered_at = self._until = 0.0
        self._stream_batches = 0

    def begin_batch(self) -> bool:
        """Return whether the next batch belongs to a stream, and so may ask to defer."""
        is_stream = clock.monotonic() - self._answered_at < STREAM_PAUSE_SECONDS
        self._stream_batches = self._stream_batches + 1 if is_stream else 0
        return self._stream_batches >= STREAM_BATCHES

    def record_answer(self, *, is_allowed: bool) -> None:
        self._answered_at = clock.monotonic()
        self._until = self._answered_at + DEFER_SECONDS if is_allowed else 0.0

    def seconds_left(self) -> float:
        return min(DEFER_SECONDS, max(0.0, self._until - clock.monotonic()))
