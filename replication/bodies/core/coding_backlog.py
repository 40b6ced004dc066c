"""How much writers are slowed while they bring bodies faster than those are coded.

Only growth counts: the bodies that were there when a person asked for coding slow nobody.
"""

from collections import deque

# Writers are slowed when the backlog has grown by the first part of the free room, and most at the
# second. More room than `ROOM_BYTES_MAX` allows no larger backlog.
SLOW_SHARE, SLOWEST_SHARE = 0.05, 0.25
ROOM_BYTES_MAX = 256 * 2**30
SECONDS_PER_BYTE_MAX = 1 / 2**20
# Bodies that can never be coded must not slow writers for ever.
MEMORY_MINUTES = 60


class Growth:
    """Remembers the smallest backlog of each recent minute."""

    def __init__(self) -> None:
        self._lowest: deque[tuple[int, int]] = deque(maxlen=MEMORY_MINUTES)

    def measure(self, backlog_bytes: int, now: float) -> int:
        minute, lowest_bytes = int(now // 60), backlog_bytes
        if self._lowest and self._lowest[-1][0] == minute:
            lowest_bytes = min(lowest_bytes, self._lowest.pop()[1])
        self._lowest.append((minute, lowest_bytes))
        return backlog_bytes - min(n for at, n in self._lowest if minute - at < MEMORY_MINUTES)


def seconds_per_byte(grown_bytes: int, free_bytes: int) -> float:
    share = grown_bytes / max(1, min(free_bytes, ROOM_BYTES_MAX))
    pressure = (share - SLOW_SHARE) / (SLOWEST_SHARE - SLOW_SHARE)
    return SECONDS_PER_BYTE_MAX * min(1.0, max(0.0, pressure))
