"""The hours of the day in which scheduled checks may use the disk: `RS3GW_CHECK_TIMES`."""

import re
from collections.abc import Sequence

from django.conf import settings

from rs3gw.common import clock
from rs3gw.common.errors import SettingError

DAY_SECONDS = 86_400
_TIME = r"([01]?\d|2[0-3]|24(?!:(?!00)))(?::([0-5]\d))?"
_PERIOD = re.compile(rf"{_TIME}\s*-\s*{_TIME}")
# Start in seconds after midnight UTC, and length in seconds.
Period = tuple[int, int]


def parse(name: str, texts: Sequence[str]) -> list[Period]:
    """Parse periods such as `2-5` and `22:30-06:00`; raises `SettingError`."""
    periods = []
    for text in texts:
        found = _PERIOD.fullmatch(text)
        numbers = [int(part or 0) for part in found.groups()] if found else [0] * 4
        start, end = (3600 * numbers[at] + 60 * numbers[at + 1] for at in (0, 2))
        if start == end:
            allowed = "give two different times of the day in UTC, such as 2-5 or 22:30-06:00"
            raise SettingError(name, text, allowed)
        periods.append((start, (end - start) % DAY_SECONDS or DAY_SECONDS))
    return periods


def wait_seconds(at_least_seconds: float = 0.0) -> float:
    """Return the time until a check may run that is due in `at_least_seconds`."""
    earliest = max(0.0, at_least_seconds)
    waits = []
    for start, length in settings.RS3GW_CHECK_PERIODS:
        since_start = (clock.now() + earliest - start) % DAY_SECONDS
        waits.append(0.0 if since_start < length else DAY_SECONDS - since_start)
    return earliest + min(waits, default=0.0)


def is_now() -> bool:
    return not wait_seconds()


def pause_seconds_max() -> float:
    """Return by how much the hours can delay a check, at most."""
    longest = max((length for _, length in settings.RS3GW_CHECK_PERIODS), default=DAY_SECONDS)
    return DAY_SECONDS - longest
