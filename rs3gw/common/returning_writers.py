"""Lets threads that work in batches wait a moment for writers that are about to return.

A client that has many requests under way sends the next one for each response. If its writes are
confirmed together, they come back together, and can share one commit and one request to a member.
"""

import threading

from rs3gw.common import clock

# Fewer writers save too little to wait for them, and more are a full batch already.
COUNT_MIN, COUNT_MAX = 3, 16
WAIT_SECONDS_MIN, WAIT_SECONDS_MAX = 0.004, 0.1
# Writers that have not returned by then, or within the wait, are no longer expected.
EXPECTED_SECONDS = 0.05


class ReturningWriters:
    """Counts the writers that are expected. The count has no lock: a race only costs a wait."""

    def __init__(self) -> None:
        self._missing_count = 0
        self._expected_until = 0.0
        self._wait_seconds = WAIT_SECONDS_MIN
        self._have_returned = threading.Event()

    def expect(self, count: int, *, others: int = 0, busy_seconds: float = 0.0) -> None:
        """Record that so many writers have just got their response.

        Args:
            others: The writers that still wait for theirs.
            busy_seconds: How long a batch takes at present. It is worth as long a wait.
        """
        now = clock.monotonic()
        count += self._missing_count if now < self._expected_until else 0
        if count + others >= COUNT_MIN:
            self._wait_seconds = min(WAIT_SECONDS_MAX, max(WAIT_SECONDS_MIN, busy_seconds))
            self._expected_until = now + max(EXPECTED_SECONDS, self._wait_seconds)
            self._have_returned.clear()
            self._missing_count = min(COUNT_MAX, count)

    def count_arrival(self) -> None:
        if self._missing_count > 1:
            self._missing_count -= 1
        else:
            self.stop_waiting()

    def stop_waiting(self) -> None:
        if self._missing_count:
            self._missing_count = 0
            self._have_returned.set()

    def wait(self) -> None:
        """Wait until the expected writers have arrived, at most for `WAIT_SECONDS_MAX`."""
        if self._missing_count:
            seconds = min(self._wait_seconds, self._expected_until - clock.monotonic())
            if not self._have_returned.wait(max(0.0, seconds)):
                self.stop_waiting()
