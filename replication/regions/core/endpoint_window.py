"""Decides how many objects or parts are on their way to or from an S3 endpoint at once.

Each costs round trips of its own, so a distant endpoint needs many. On a narrow line, many would
only slow each other down until they time out. So the window grows while transfers end quickly, and
shrinks when they are slow or fail.
"""

import math
from bisect import bisect_right
from collections.abc import Sequence
from dataclasses import dataclass, field
from itertools import accumulate

MIB = 2**20
START_BYTES = 8 * MIB
BYTES_MAX = 256 * MIB
# So many transfers may always run, whatever their size.
TRANSFERS_MIN = 4
# A smaller transfer counts as this size.
TRANSFER_BYTES_MIN = 128 * 1024
# A failure ends a whole batch, so the number that an endpoint has refused is approached slowly.
SUCCESSES_PER_STEP = 100
QUICK_SECONDS = 2.0
SLOW_SECONDS = 4.0
# The line runs empty at the end of a batch, so a batch fills the window several times.
WINDOWS_PER_BATCH = 6
BATCH_BYTES_MIN = 12 * MIB


def counted_bytes(size_bytes: int) -> int:
    return max(TRANSFER_BYTES_MIN, size_bytes)


@dataclass(slots=True)
class EndpointWindow:
    """What was learned about one direction of an endpoint. Each `limit` is in bytes a second.

    Attributes:
        batches: The large batches that are under way; they get equal shares of the window.
    """

    size_bytes: int = START_BYTES
    transfers_max: float = math.inf
    batches: set[object] = field(default_factory=set)

    @property
    def shares(self) -> int:
        return max(1, len(self.batches))

    def allows(self, transfers: int, total_bytes: int, limit: float) -> bool:
        """Return whether a batch may run so many transfers, of this size together."""
        fits = total_bytes * self.shares <= min(self.size_bytes, limit)
        return (
            fits and transfers * self.shares <= self.transfers_max
        ) or transfers <= TRANSFERS_MIN

    def record_success(self, size_bytes: int, seconds: float, bytes_in_flight: int) -> None:
        bytes_in_flight *= self.shares
        self.transfers_max += 1 / SUCCESSES_PER_STEP
        if seconds > SLOW_SECONDS:
            self.size_bytes = max(0, min(self.size_bytes, 2 * bytes_in_flight) - size_bytes // 2)
        elif seconds < QUICK_SECONDS and 2 * bytes_in_flight >= self.size_bytes:
            self.size_bytes = min(BYTES_MAX, max(self.size_bytes, bytes_in_flight) + size_bytes)

    def record_failure(self, transfers: int) -> None:
        """Record a failure while so many transfers ran; with few, their number is not the cause."""
        if transfers > TRANSFERS_MIN:
            self.size_bytes //= 2
            self.transfers_max = max(
                TRANSFERS_MIN, min(self.transfers_max, transfers * self.shares) / 2
            )

    def count_for_batch(self, sizes_bytes: Sequence[int], limit: float) -> int:
        """Return how many of the next objects make a batch of some seconds; at least one.

        Under a limit it takes a second, because the limits of rules count a batch only afterwards.
        """
        shares = len(self.batches) + 1
        wanted_bytes = WINDOWS_PER_BATCH * self.size_bytes / shares
        bytes_max = min(BYTES_MAX, max(BATCH_BYTES_MIN, wanted_bytes))
        for_line = bisect_right(list(accumulate(map(counted_bytes, sizes_bytes))), bytes_max)
        for_limit = bisect_right(list(accumulate(sizes_bytes)), limit)
        return max(1, min(for_line, for_limit))
