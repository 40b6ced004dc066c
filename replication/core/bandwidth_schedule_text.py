"""Reads and writes bandwidth schedules as text: `Mon-Fri 08:00-18:00, 10 MB/s`."""

import re
from itertools import groupby

from replication.core.bandwidth_schedule import (
    DAYS,
    RATE_MAX,
    RATE_MIN,
    WINDOWS_MAX,
    BadLimit,
    Window,
)
from rs3gw.common import typed_values
from rs3gw.common.typed_values import TIME_OF_DAY, Unreadable
from rs3gw.common.units import format_exact_rate

HINT = "Write hours like this: Mon-Fri 08:00-18:00, 10 MB/s"
LINE_CHARS_MAX = 200
_NAMES = ("monday", "tuesday", "wednesday", "thursday", "friday", "saturday", "sunday")
_GROUPS = {"weekdays?": "mon-fri", "weekends?": "sat-sun", "daily|every day|^$": "mon-sun"}
_LINE = re.compile(
    rf"(\D*?)[ ,:]*(?:({TIME_OF_DAY}) ?(?:-|to) ?({TIME_OF_DAY})(?: ?,|:? ) ?)?"
    r"(\d[^-:]*|no limit|unlimited)",
    re.IGNORECASE,
)


def parse_windows(text: str, zone: str = "UTC") -> list[Window]:
    """Read one window from each line; a line may end in a time zone of its own, in brackets.

    Raises:
        BadLimit: The message names the line and gives an example.
    """
    lines = [typed_values.normalize(line) for line in re.split(r"[\n;]", text) if line.strip()]
    if len(lines) > WINDOWS_MAX:
        raise BadLimit(f"A schedule has at most {WINDOWS_MAX} lines.")
    windows = []
    for line in lines:
        try:
            windows.append(_parse_window(line, zone))
        except Unreadable as error:
            raise BadLimit(f"“{line[:LINE_CHARS_MAX]}”: {error}") from None
    return windows


def _parse_window(line: str, zone: str) -> Window:
    text, _, line_zone = line.removesuffix(")").partition(" (")
    match = _LINE.fullmatch(text) if len(line) <= LINE_CHARS_MAX else None
    if match is None:
        raise Unreadable(HINT)
    rate = typed_values.rate(match[4])
    if rate and not RATE_MIN <= rate <= RATE_MAX:
        raise Unreadable("Write a rate from 1 KiB/s to 1 TiB/s, or “no limit”.")
    return Window(
        days=_parse_days(match[1].lower()),
        start_minute=_parse_minute(match[2] or "0"),
        end_minute=_parse_minute(re.sub(r"^24(?![:.h]0?[1-9])", "0", match[3] or "0")),
        bytes_per_second=rate,
        zone=typed_values.zone(line_zone or zone).key,
    )


def _parse_minute(text: str) -> int:
    at = typed_values.time_of_day(text)
    return at.hour * 60 + at.minute


def _parse_days(text: str) -> frozenset[int]:
    for pattern, span in _GROUPS.items():
        text = re.sub(pattern, span, text)
    days: set[int] = set()
    for part in re.split(r" and |[ ,]+", re.sub(r" ?- ?| to ", "-", text.replace(".", ""))):
        start, _, end = part.partition("-")
        first, last = _parse_day(start), _parse_day(end or start)
        days.update((first + step) % 7 for step in range((last - first) % 7 + 1))
    return frozenset(days)


def _parse_day(word: str) -> int:
    days = [day for day, name in enumerate(_NAMES) if name.startswith(word)]
    if len(days) != 1 or len(word) < 2:
        raise Unreadable(f"The days are {', '.join(DAYS).title()}. {HINT}")
    return days[0]


def format_window(window: Window, zone: str = "") -> str:
    """Return a window as `parse_windows` takes it, with its time zone unless that is `zone`."""
    runs = [list(run) for is_in, run in groupby(range(7), window.days.__contains__) if is_in]
    days = ", ".join("-".join(DAYS[day] for day in sorted({run[0], run[-1]})) for run in runs)
    hours = "{from}-{to}".format_map(window.to_json()).replace("-00:00", "-24:00")
    where = "" if window.zone == zone else f" ({window.zone})"
    return f"{days.title()} {hours}, {format_exact_rate(window.bytes_per_second)}{where}"
