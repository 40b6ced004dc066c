"""Estimates the round trip to each address: the time of this process's quickest recent request."""

from rs3gw.common import clock, process_state

KEPT_SECONDS = 30.0
# A request that takes longer waits for something else than the line.
SECONDS_MAX = 0.7
# After such a pause nothing is queued on the line, so a longer time is believed too.
PAUSE_SECONDS = 0.5
# The seconds, and when they were measured.
_shortest: dict[str, tuple[float, float]] = process_state.resettable({})
_least: dict[str, float] = process_state.resettable({})
_used_at: dict[str, float] = process_state.resettable({})


def record(address: str, started_at: float) -> None:
    """Record that a request was answered now."""
    now, known = clock.monotonic(), _shortest.get(address)
    seconds = min(SECONDS_MAX, now - started_at)
    was_idle = started_at - _used_at.get(address, 0.0) > PAUSE_SECONDS
    if known is None or was_idle or seconds <= known[0] or now - known[1] > KEPT_SECONDS:
        _shortest[address] = seconds, now
        _least[address] = min(seconds, _least.get(address, seconds))
    record_use(address)


def record_use(address: str) -> None:
    _used_at[address] = clock.monotonic()


def seconds_to(address: str) -> float:
    """Return 0.0 before the first response."""
    return _shortest.get(address, (0.0, 0.0))[0]


def least_seconds_to(address: str) -> float:
    """Like `seconds_to`, but of all requests so far, so that load does not look like distance."""
    return _least.get(address, 0.0)
