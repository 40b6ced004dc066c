"""Estimates how long it takes to copy the rest of a disk's bodies."""

# The speed until it has been measured: that of a busy disk, or of a gigabit link.
ASSUMED_BYTES_PER_SECOND = 80 * 2**20
ASSUMED_BODIES_PER_SECOND = 100
# A number of bodies, and their size in bytes.
Amount = tuple[int, int]


def estimate_seconds_left(
    *, total: Amount, done: Amount, worked_seconds: float, limit_bytes_per_second: int
) -> float:
    """Return the time left at the speed so far, or at an assumed one; never below the limit's."""
    left = (max(0, total[0] - done[0]), max(0, total[1] - done[1]))
    seconds = _assumed_seconds(left, limit_bytes_per_second)
    if done[0] and worked_seconds:
        seconds *= worked_seconds / _assumed_seconds(done, limit_bytes_per_second)
    return max(1.0, seconds, left[1] / limit_bytes_per_second if limit_bytes_per_second else 0)


def _assumed_seconds(amount: Amount, limit_bytes_per_second: int) -> float:
    bodies, size_bytes = amount
    seconds = bodies / ASSUMED_BODIES_PER_SECOND + size_bytes / ASSUMED_BYTES_PER_SECOND
    return max(seconds, size_bytes / limit_bytes_per_second) if limit_bytes_per_second else seconds
