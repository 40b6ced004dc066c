"""Computes how fast a region grows, and when it will be full."""

from collections.abc import Mapping
from datetime import UTC, date, datetime, time, timedelta

DAY = timedelta(days=1)


def daily_growth(growth_by_day: Mapping[date, int], now: datetime) -> float | None:
    """Return the bytes added per day; None until a whole day has been observed.

    The first day is left out: it is incomplete, and in a new region it has the initial upload.
    """
    if not growth_by_day:
        return None
    first = min(growth_by_day)
    days = (now - datetime.combine(first + DAY, time(), UTC)) / DAY
    if days < 1:
        return None
    return sum(growth for day, growth in growth_by_day.items() if day > first) / days


def days_until_full(free_bytes: int | None, growth_bytes_per_day: float | None) -> float | None:
    """Return None if the space or the growth is unknown, or if nothing grows."""
    if free_bytes == 0:
        return 0.0
    if free_bytes is None or growth_bytes_per_day is None or growth_bytes_per_day < 1:
        return None
    return round(free_bytes / growth_bytes_per_day, 1)
