"""Bandwidth limits that depend on the time of day or are lifted for some time."""

import re
from collections.abc import Mapping
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from typing import Any
from zoneinfo import ZoneInfo

from rs3gw.common import typed_values

DAYS = ("mon", "tue", "wed", "thu", "fri", "sat", "sun")
RATE_MIN = 1024
RATE_MAX = 2**40
WINDOWS_MAX = 50
DAY_MINUTES = 24 * 60
_TIME = re.compile(r"([01]\d|2[0-3]):([0-5]\d)")
_FIELDS = {"days", "from", "to", "bytes_per_second"}
_EXAMPLE = '{"days": ["mon", "tue"], "from": "22:00", "to": "06:00", "bytes_per_second": 1048576}'


class BadLimit(ValueError):
    """A rate or a schedule is invalid; the message says what to write."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Window:
    """Hours of some days with another limit.

    Attributes:
        days: Days on which it begins, 0 for Monday.
        end_minute: Minute of the day in `zone`; of the next day if it is not after the start.
        bytes_per_second: The limit at that time; 0 for none.
    """

    days: frozenset[int]
    start_minute: int
    end_minute: int
    bytes_per_second: int
    zone: str = "UTC"

    def to_json(self) -> dict[str, Any]:
        start, end = (f"{m // 60:02}:{m % 60:02}" for m in (self.start_minute, self.end_minute))
        hours = {"days": [DAYS[day] for day in sorted(self.days)], "from": start, "to": end}
        zone = {} if self.zone == "UTC" else {"zone": self.zone}
        return {**hours, "bytes_per_second": self.bytes_per_second, **zone}

    def covers(self, at: datetime) -> bool:
        at = at.astimezone(ZoneInfo(self.zone))
        minute = at.hour * 60 + at.minute
        if self.start_minute < self.end_minute:
            return at.weekday() in self.days and self.start_minute <= minute < self.end_minute
        yesterday = (at - timedelta(days=1)).weekday()
        began_today = at.weekday() in self.days and minute >= self.start_minute
        return began_today or (yesterday in self.days and minute < self.end_minute)


@dataclass(frozen=True, slots=True, kw_only=True)
class Limit:
    """A bandwidth limit.

    Attributes:
        bytes_per_second: 0 for no limit.
        schedule: Other limits at certain hours; the first window that matches counts.
        lifted_until: Seconds since 1970; there is no limit before.
        per_node: Each node may send that much; otherwise the nodes of the region share the limit.
    """

    bytes_per_second: int = 0
    schedule: tuple[Window, ...] = ()
    lifted_until: float = 0.0
    per_node: bool = False

    @property
    def is_set(self) -> bool:
        """Whether the limit has a rate or a schedule."""
        return bool(self.bytes_per_second or self.schedule)

    def rate_at(self, now: float) -> int:
        """Return the bytes per second allowed at `now` (seconds since 1970); 0 for no limit."""
        if now < self.lifted_until:
            return 0
        at = datetime.fromtimestamp(now, UTC)
        for window in self.schedule:
            if window.covers(at):
                return window.bytes_per_second
        return self.bytes_per_second


def check_rate(value: object, what: str = "A limit") -> int:
    """Return a valid rate, or raise `BadLimit`."""
    if type(value) is not int or not (value == 0 or RATE_MIN <= value <= RATE_MAX):
        raise BadLimit(
            f"{what} must be a whole number of bytes per second from {RATE_MIN} to {RATE_MAX}, or "
            "0 for none."
        )
    return value


def parse_schedule(windows: object) -> tuple[Window, ...]:
    """Parse a list of what `Window.to_json` writes, or raise `BadLimit`."""
    if not isinstance(windows, list | tuple) or len(windows) > WINDOWS_MAX:
        raise BadLimit(f"A schedule is a list of up to {WINDOWS_MAX} windows such as {_EXAMPLE}.")
    return tuple(_parse_window(number, window) for number, window in enumerate(windows, start=1))


def _parse_window(number: int, given: Any) -> Window:
    what = f"Window {number} of the schedule"
    if not isinstance(given, Mapping) or set(given) - {"zone"} != _FIELDS:
        raise BadLimit(f"{what} has to look like {_EXAMPLE}.")
    try:
        zone = typed_values.zone(str(given["zone"])).key if "zone" in given else "UTC"
    except typed_values.Unreadable as error:
        raise BadLimit(f"{what}: {error}") from None
    return Window(
        zone=zone,
        days=_parse_days(what, given["days"]),
        start_minute=_parse_minute(what, given["from"]),
        end_minute=_parse_minute(what, given["to"]),
        bytes_per_second=check_rate(given["bytes_per_second"], f"{what}: its limit"),
    )


def _parse_days(what: str, given: object) -> frozenset[int]:
    names = given if isinstance(given, list | tuple) else []
    if not names or not all(name in DAYS for name in names):
        raise BadLimit(f"{what}: days must be a list of one or more of {', '.join(DAYS)}.")
    return frozenset(DAYS.index(name) for name in names)


def _parse_minute(what: str, given: object) -> int:
    match = _TIME.fullmatch(given) if isinstance(given, str) else None
    if match is None:
        raise BadLimit(f'{what}: "from" and "to" must be times such as 06:30, up to 23:59.')
    return int(match[1]) * 60 + int(match[2])
