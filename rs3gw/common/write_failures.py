"""Remembers writes that have failed on this node. It uses only memory, as the disk may be why."""

from typing import NamedTuple

from rs3gw.common import clock, hangs, live_columns

FAILING_AFTER_WRITES = 3
FAILING_AFTER_SECONDS = 5.0
KEPT_SECONDS = 60.0
_STREAK, _SUSPICION, _HANG = "failed writes", "last write error", "hang"


class _Streak(NamedTuple):
    """Writes of clients that have failed in a row."""

    writes: int
    first_at: float
    last_at: float
    size_class: int
    reason: str


def suspect() -> None:
    """Note that any write has failed, so that the worker tries one of its own."""
    live_columns.keep_value(_SUSPICION, clock.monotonic())


def is_suspected(*, since: float) -> bool:
    at = live_columns.find_value(_SUSPICION)
    return at is not None and at >= since


def declare_hang(part: hangs.Part | None) -> None:
    """Give or renew the verdict of `hangs` for all processes of the node; None ends it."""
    hangs.declare(part)
    live_columns.keep_value(_HANG, hangs.verdict.tolist())


def hanging_part(*, asks_others: bool = True) -> hangs.Part | None:
    """Return whether it is the disk or the database that hangs, if either; also in the worker."""
    if found := hangs.current():
        return found
    part, ends_at = live_columns.find_value(_HANG, asks_others=asks_others) or (0, 0)
    return hangs.Part(part) if part and clock.monotonic() < ends_at else None


def count_failure(reason: str, size_class: int) -> None:
    """Count a client's write. Only a success of its `size_class`, or a higher one, disproves it."""
    now, streak = clock.monotonic(), _streak()
    writes, first_at = (streak.writes, streak.first_at) if streak else (0, now)
    live_columns.keep_value(_STREAK, _Streak(writes + 1, first_at, now, size_class, reason))
    suspect()


def has_failures() -> bool:
    """Return whether this process knows of failed writes; it is cheap enough for each request."""
    return live_columns.find_value(_STREAK, asks_others=False) is not None


def count_success(size_class: int) -> None:
    if (streak := _streak()) is None or size_class >= streak.size_class:
        forget_failures()


def forget_failures() -> None:
    live_columns.keep_value(_STREAK, None)


def lasting_reason() -> str:
    """Return the last error if clients' writes keep failing, else ""."""
    streak = _streak()
    if streak is None or streak.writes < FAILING_AFTER_WRITES:
        return ""
    return streak.reason if clock.monotonic() - streak.first_at >= FAILING_AFTER_SECONDS else ""


def _streak() -> _Streak | None:
    kept = live_columns.find_value(_STREAK)
    streak = _Streak(*kept) if kept else None
    return streak if streak and clock.monotonic() - streak.last_at < KEPT_SECONDS else None
