"""Collects a stream of writes for a moment, for a member that no client's answer waits for.

A batch costs far more than another event in it. The member agrees unless its own clients are
reading these writes; notes tell it which ones it must fetch.
"""

from cluster import round_trips
from replication.log.core.promises import DEFER_SECONDS_MAX, DEFER_SECONDS_MIN
from rs3gw.common import clock

# A stream of writes is so many batches in a row, with pauses no longer than this.
STREAM_BATCHES = 4
STREAM_PAUSE_SECONDS = 0.1
# Events are collected for so many times as long as the member needs for a batch.
PAUSE_PER_BATCH = 10
_NEWEST_WEIGHT = 0.25


class Deferral:
    """The pace of one sender's batches to one member.

    Attributes:
        busy_seconds: How long the member has lately needed for a batch, without the round trip.
    """

    def __init__(self) -> None:
        self._sent_at = self._answered_at = self._until = self.busy_seconds = 0.0
        self._stream_batches = 0

    def begin_batch(self) -> bool:
        """Return whether the next batch belongs to a stream, and so may ask to defer."""
        self._sent_at = clock.monotonic()
        is_stream = self._sent_at - self._answered_at < STREAM_PAUSE_SECONDS + self._pause_seconds
        self._stream_batches = self._stream_batches + 1 if is_stream else 0
        return self._stream_batches >= STREAM_BATCHES

    def record_answer(self, address: str, *, is_allowed: bool) -> None:
        self._answered_at = now = clock.monotonic()
        seconds = min(DEFER_SECONDS_MAX, now - self._sent_at - round_trips.seconds_to(address))
        self.busy_seconds += _NEWEST_WEIGHT * (seconds - self.busy_seconds)
        self._until = now + self._pause_seconds if is_allowed else 0.0

    def seconds_left(self) -> float:
        return max(0.0, self._until - clock.monotonic())

    @property
    def _pause_seconds(self) -> float:
        return min(DEFER_SECONDS_MAX, max(DEFER_SECONDS_MIN, PAUSE_PER_BATCH * self.busy_seconds))
