"""Reads text in the numeric fields of the REST API, the configuration, settings and commands.

A field's name ends in its unit, and the unit says what the field takes: `quota_bytes` takes
`100 GiB`, `retention_days` takes `2 weeks`. A bare number is in the field's unit.
"""

import math
import re
from collections.abc import Callable, Mapping
from contextlib import suppress
from dataclasses import dataclass, replace
from typing import Any

from rs3gw.common import typed_values
from rs3gw.common.typed_values import Unreadable

TEXT_CHARS_MAX = 100


@dataclass(frozen=True, slots=True)
class Unit:
    """The unit of a numeric field.

    Attributes:
        name: What a bare number means, such as `seconds`; empty for a plain number.
        example: Text that the field takes.
        parse: Turns such text into a number of this unit.
    """

    name: str
    example: str
    parse: Callable[[str], float]

    def number(self, text: str) -> float:
        """Read text as a number of this unit; raise `Unreadable`."""
        if len(text) > TEXT_CHARS_MAX:
            raise Unreadable(f"Write at most {TEXT_CHARS_MAX} characters.")
        with suppress(ValueError):
            if math.isfinite(bare := float(text)):
                return bare
        return self.parse(text)

    def whole_number(self, text: str) -> int:
        """Read text as a whole number of this unit; raise `Unreadable`."""
        if len(text) > TEXT_CHARS_MAX:
            raise Unreadable(f"Write at most {TEXT_CHARS_MAX} characters.")
        with suppress(ValueError):
            return int(text)
        value = self.parse(text)
        if value != int(value):
            whole = f"a whole number of {self.name}" if self.name else "a whole number"
            raise Unreadable(f"Write {whole}, such as {self.example}.")
        return int(value)


def _duration_parser(unit_seconds: int) -> Callable[[str], float]:
    return lambda text: typed_values.duration(text, unit_seconds=unit_seconds) / unit_seconds


COUNT = Unit("", "20,000", typed_values.count)
NUMBER = Unit("", "1.5", lambda text: float(typed_values.number(text)))
BYTES = Unit("bytes", "100 GiB", typed_values.size)
RATE = Unit("bytes per second", "10 MB/s", typed_values.rate)
SECONDS = Unit("seconds", "5 min", typed_values.duration)
MINUTES = Unit("minutes", "2 h", _duration_parser(60))
HOURS = Unit("hours", "2 days", _duration_parser(3600))
DAYS = Unit("days", "2 weeks", _duration_parser(86_400))
PERCENT = Unit("percent", "10 %", lambda text: NUMBER.parse(text.strip().removesuffix("%")))
AMOUNT = Unit("the measure's unit", "80 %", typed_values.amount)

# By the last words of a field's name.
_UNITS = {
    "bytes_per_second": RATE,
    "bytes": BYTES,
    "size_min": BYTES,
    "size_max": BYTES,
    "seconds": SECONDS,
    "minutes": MINUTES,
    "hours": HOURS,
    "days": DAYS,
    "percent": PERCENT,
    "threshold": AMOUNT,
    "clears_at": AMOUNT,
}
# Fields that hold free-form JSON, with the numbers in it. The others, such as tags, hold text.
_FILTER = {"size_min": int, "size_max": int}
_MEMBERS: Mapping[str, Mapping[str, type]] = {
    **dict.fromkeys(("filter", "and", "or", "not"), _FILTER),
    "schedule": {"bytes_per_second": int},
    "backpressure": {
        "soft_age_seconds": float,
        "hard_age_seconds": float,
        "soft_events": int,
        "hard_events": int,
    },
    "delete_guard": {"count": int, "percent": float, "window_seconds": float},
}


def _seconds_of_setting(text: str) -> float:
    if decimal := re.fullmatch(r"(\d+\.\d{3})\s*(ms|s|m|h|d)", text.strip().lower()):
        text = f"{decimal[1]}0 {decimal[2]}"
    return typed_values.duration(text)


def _rate_of_setting(text: str) -> int:
    with suppress(Unreadable):
        return typed_values.size(text)
    return typed_values.rate(text)


# Released settings and options take two forms that are refused elsewhere as ambiguous:
# `1.500s` is one and a half seconds, and `20Mb` is 20 MiB per second.
SETTING_SECONDS = replace(SECONDS, parse=_seconds_of_setting)
SETTING_RATE = replace(RATE, parse=_rate_of_setting)


class UnreadableField(Unreadable):
    """A field has text that cannot be read; `path` locates it."""

    def __init__(self, path: tuple[str | int, ...], reason: str) -> None:
        super().__init__(f"{path[-1]}: {reason}")
        self.path = path
        self.reason = reason


def unit_of(name: str) -> Unit | None:
    """Return the unit that a field's name ends in."""
    words = f"_{name.lower()}"
    return next((unit for end, unit in _UNITS.items() if words.endswith(f"_{end}")), None)


def read(name: str, text: str, kind: type) -> float:
    """Read the text of a field whose `kind` is bool, int or float; raise `UnreadableField`."""
    try:
        if kind is bool:
            return typed_values.boolean(text)
        if kind is int:
            return (unit_of(name) or COUNT).whole_number(text)
        value = (unit_of(name) or NUMBER).number(text)
    except Unreadable as error:
        raise UnreadableField((name,), str(error)) from None
    return int(value) if value == int(value) else value


def parse_nested_numbers(name: str, value: Any, path: tuple[str | int, ...] = ()) -> Any:
    """Return the JSON value of a field, such as a filter, with numbers for the sizes in it.

    Raises:
        UnreadableField: A number in it cannot be read.
    """
    path = path or (name,)
    if name not in _MEMBERS:
        return value
    if isinstance(value, list):
        return [
            parse_nested_numbers(name, item, (*path, index)) for index, item in enumerate(value)
        ]
    if not isinstance(value, dict):
        return value
    members = {}
    for key, item in value.items():
        if isinstance(item, str) and key in _MEMBERS[name]:
            try:
                members[key] = read(key, item, _MEMBERS[name][key])
            except UnreadableField as error:
                raise UnreadableField((*path, key), error.reason) from None
        else:
            members[key] = parse_nested_numbers(key, item, (*path, key))
    return members
