"""Lets a thread that works in batches wait a moment for writers that are about to return.

A client that has many requests under way sends the next one for each response. If its writes are
confirmed together, they come back together, and can share one commit and one request to a member.
"""

import contextlib
import queue

from rs3gw.common import clock

# Fewer writers save too little to wait for them.
COUNT_MIN = 3
WAIT_SECONDS_MAX = 0.004
# Writers that have not returned by then are no longer expected.
EXPECTED_SECONDS = 0.05


class ReturningWriters:
    """Counts the writers that one thread expects. It takes no lock: a race only costs a wait."""

    def __init__(self) -> None:
        self._missing_count = 0
        self._expected_until = 0.0
        self._wakeups: queue.SimpleQueue[None] = queue.SimpleQueue()

    def expect(self, count: int) -> None:
        """Record that so many writers have just got their response."""
        self._expected_until = clock.monotonic() + EXPECTED_SECONDS
        self._missing_count = count if count >= COUNT_MIN else 0

    def count_arrival(self) -> None:
        if self._missing_count > 1:
            self._missing_count -= 1
        else:
            self.stop_waiting()

    def stop_waiting(self) -> None:
        if self._missing_count:
            self._missing_count = 0
            if self._wakeups.empty():
                self._wakeups.put(None)

    def wait(self) -> None:
        """Wait until the expected writers have arrived, at most for `WAIT_SECONDS_MAX`."""
        if not self._missing_count:
            return
        ends_at = min(clock.monotonic() + WAIT_SECONDS_MAX, self._expected_until)
        with contextlib.suppress(queue.Empty):
            while self._missing_count:
                self._wakeups.get(timeout=max(0.0, ends_at - clock.monotonic()))
        self._missing_count = 0
