"""Limits the bandwidth of a job's transfers, and aborts them when it is paused or cancelled."""

import math
import threading
from collections.abc import Callable, Iterable, Iterator

from rs3gw.bodies.errors import TransferInterrupted
from rs3gw.bodies.transfers.transfer_runs import Pacing
from rs3gw.common import clock
from rs3gw.common.token_bucket import TokenBucket

BURST_BYTES_MIN = 1024 * 1024
WAIT_SECONDS_MAX = 0.5


class RateLimiter:
    """A bandwidth limit that threads share; `limit()` returns bytes a second, or 0 for none."""

    def __init__(self, limit: Callable[[], int]) -> None:
        self._limit = limit
        self._lock = threading.Lock()
        self._bucket: TokenBucket | None = None

    def bytes_per_second(self) -> float:
        return self._limit() or math.inf

    def pacing(self, must_end: Callable[[], bool]) -> Pacing:
        return Pacing(
            paced=self.paced,
            bytes_per_second=self.bytes_per_second,
            name="jobs",
            must_end=must_end,
        )

    def paced(self, chunks: Iterable[bytes], is_halted: Callable[[], bool]) -> Iterator[bytes]:
        """Throttle chunks; raise `TransferInterrupted` once `is_halted`, which must be quick."""
        for chunk in chunks:
            until = clock.monotonic() + self._take(len(chunk))
            while (left := until - clock.monotonic()) > 0 and not is_halted():
                clock.sleep(min(left, WAIT_SECONDS_MAX))
            if is_halted():
                raise TransferInterrupted
            yield chunk

    def _take(self, size_bytes: int) -> float:
        """Charge bytes to the limit; return how many seconds to wait before sending them."""
        limit = self._limit()
        if not limit:
            return 0.0
        with self._lock:
            now, capacity = clock.monotonic(), max(BURST_BYTES_MIN, limit)
            if self._bucket is None or self._bucket.refill_bytes_per_second != limit:
                self._bucket = TokenBucket(
                    capacity_bytes=capacity,
                    refill_bytes_per_second=limit,
                    level_bytes=0.0,
                    updated_at=now,
                )
            self._bucket, wait_seconds = self._bucket.take(min(size_bytes, capacity), now=now)
            return wait_seconds
