"""Limits the bandwidth of a job's transfers, and aborts them when it is paused or cancelled."""

import threading
from collections.abc import Callable, Iterable, Iterator

from replication.log.core.bandwidth import TokenBucket
from replication.log.flow_control import Halted
from rs3gw.common import clock

BURST_BYTES_MIN = 1024 * 1024
WAIT_SECONDS_MAX = 0.5


class Pace:
    """A limit that several threads share.

    Args:
        limit: Returns how many bytes a second may pass now; 0 is no limit.
    """

    def __init__(self, limit: Callable[[], int]) -> None:
        self._limit = limit
        self._lock = threading.Lock()
        self._bucket: TokenBucket | None = None

    def paced(self, chunks: Iterable[bytes], is_halted: Callable[[], bool]) -> Iterator[bytes]:
        """Yield chunks no faster than allowed; `is_halted` is asked often and must be quick.

        Raises:
            Halted: The transfer is to be given up.
        """
        for chunk in chunks:
            until = clock.monotonic() + self._take(len(chunk))
            while (left := until - clock.monotonic()) > 0 and not is_halted():
                clock.sleep(min(left, WAIT_SECONDS_MAX))
            if is_halted():
                raise Halted
            yield chunk

    def _take(self, size_bytes: int) -> float:
        """Take bytes from the limit; return how long to wait before they may pass."""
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
