"""Read booleans, numbers, sizes, rates, durations and moments as people anywhere type them.

Text with two possible meanings, such as `1.500 GB` or `03/04/2027`, is refused and never guessed.
"""

import re
import unicodedata
from collections.abc import Sequence
from contextlib import suppress
from datetime import UTC, date, datetime, time, timedelta, tzinfo
from decimal import Decimal
from functools import cache
from zoneinfo import ZoneInfo, available_timezones

_NUMBER = r"[\d.,' _]{0,30}\d"
_GROUPED = re.compile(r"[1-9]\d{0,2}([.,' _])(?:\d{3}\1)*\d{3}|[1-9]\d?(?:,\d\d)+,\d{3}")
_SIGNS = str.maketrans("’ʼ٬٫–—−‑‐", "''_.-----")
_SECONDS = {
    name: Decimal(seconds)
    for seconds, names in {
        "0.001": "ms msec millisecond milliseconds",
        "1": "s sec secs second seconds",
        "60": "m min mins minute minutes",
        "3600": "h hr hrs hour hours",
        "86400": "d day days",
        "604800": "w wk wks week weeks",
    }.items()
    for name in names.split()
}
_INTERVALS = {"hourly": "h", "daily": "d", "nightly": "d", "everyday": "d", "weekly": "w"}
_NUMBER_WORDS = "one two three four five six seven eight nine ten eleven twelve".split()  # noqa: SIM905
_IN_DIGITS = {
    **{word: str(value) for value, word in enumerate(_NUMBER_WORDS, 1)},
    "once": "1 times",
    "twice": "2 times",
    "other": "2",
    "night": "day",
}
_LONG_PREFIX = re.compile(
    r"(kilo|kibi|mega|mebi|giga|gibi|tera|tebi|peta|pebi)[ -]?(?=byte)|(kilo|mega|giga) ?(?=bit)",
    re.IGNORECASE,
)
TRUE_WORDS = frozenset({"true", "t", "yes", "y", "on", "1"})
FALSE_WORDS = frozenset({"false", "f", "no", "n", "off", "0"})
_MONTHS = "january february march april may june july august september october november december"
TIME_OF_DAY = r"\d{1,2}(?:[:.h]\d\d){0,2} ?(?:[ap]\.?m\.?|h|uhr)?"
_MOMENT_HINT = "Write a time like this: 2027-03-31 18:00, 31.03.2027 18:00 or tomorrow 06:00."


class Unreadable(ValueError):
    """Typed text cannot be read; the message gives an example."""


def normalize(text: str) -> str:
    """Return text with ASCII digits, dashes and single spaces, and without invisible marks."""
    text = unicodedata.normalize("NFKC", text).translate(_SIGNS)
    visible = (str(unicodedata.decimal(c, c)) for c in text if unicodedata.category(c) != "Cf")
    return " ".join("".join(visible).split())


def boolean(text: str) -> bool:
    """Read `true`, `yes`, `on` or `1` and their opposites, in any case."""
    word = normalize(text).lower()
    if word not in TRUE_WORDS | FALSE_WORDS:
        raise Unreadable("Write true or false; yes, no, on, off, 1 and 0 work too.")
    return word in TRUE_WORDS


def count(text: str) -> int:
    """Read a whole number: `20000`, `20,000`, `20.000`, `20 000`, `20'000` or `2,00,000`."""
    text = normalize(text)
    if len(text) > 30 or not (text.isdecimal() or _GROUPED.fullmatch(text)):
        raise Unreadable("Write a whole number, such as 20000 or 20,000.")
    return int(re.sub(r"\D", "", text))


def number(text: str) -> Decimal:
    """Read a number with a decimal point or a decimal comma."""
    text = normalize(text)
    if both := re.fullmatch(r"([1-9]\d{0,2})[.,](\d{3})", text):
        fraction = both[2].rstrip("0") or "0"
        if len(fraction) == 3:
            # Three decimals would be just as ambiguous in the advice.
            fraction += "0"
        raise Unreadable(
            f"{text} has different meanings in different countries. Write {both[1]}{both[2]} "
            f"or {both[1]}.{fraction}."
        )
    with suppress(Unreadable):
        return Decimal(count(text))
    parts = re.fullmatch(r"(.*)([.,])(\d{1,12})", text)
    with suppress(Unreadable):
        if parts and parts[2] not in parts[1]:
            return Decimal(f"{count(parts[1] or '0')}.{parts[3]}")
    raise Unreadable("Write a number, such as 1500 or 1.5.")


def _without_punctuation(text: str) -> str:
    """Remove the quotes around a value, and the full stop after its unit."""
    text = re.sub(r"^[\"'`“„](.+)[\"'`“”]$", r"\1", normalize(text))
    return re.sub(r"(?<=[a-zA-Z])\.$", "", text).strip()


def _with_short_prefix(text: str) -> str:
    """Turn `gigabytes` into `gbytes`, and `megabits` into `mbits`."""
    return _LONG_PREFIX.sub(lambda found: found[0][0], _without_punctuation(text))


def size(text: str) -> int:
    """Read bytes. `1 GB`, `1 gigabyte` and `1 GiB` all mean 1024 MiB."""
    text = re.sub(r"(?<=g)igs?$|(?<=m)egs?$|(?<=[kmgt]b)s$", "", _with_short_prefix(text).lower())
    match = re.fullmatch(rf"({_NUMBER}) ?(?:([kmgtp])i?)?(?:b|o|bytes?)?", text)
    if not match:
        raise Unreadable("Write a size such as 500 GiB or 1.5 TiB.")
    if not match[2]:
        return count(match[1])
    return int(number(match[1]) * 1024 ** ("kmgtp".index(match[2]) + 1))


def require_unit(text: str, units: Sequence[str]) -> None:
    """Refuse a bare number but 0: in a form, people seldom mean bytes or seconds by it."""
    bare = _without_punctuation(text)
    if units and re.fullmatch(_NUMBER, bare) and bare.strip("0"):
        raise Unreadable(f"Add a unit, such as {' or '.join(f'{bare} {one}' for one in units)}.")


def size_with_unit(text: str) -> int:
    require_unit(text, ("GiB", "MiB", "B"))
    return size(text)


def wildcard_problem(part: str) -> str:
    """Return why the start or the end of keys would not select what it seems to; else ""."""
    if "*" not in part:
        return ""
    is_at_end = part.endswith("*") and "*" not in part.rstrip("*")
    advice = (
        f"Write {part.rstrip('*')} instead." if is_at_end and part.strip("*") else "Leave it out."
    )
    return f"In {part} the * is no wildcard: it matches only keys with a real star. {advice}"


def rate(text: str) -> int:
    """Read bytes per second from `10 MB/s` or `100 Mbit/s`; `no limit` is 0."""
    text = _with_short_prefix(text)
    if text.lower() in {"no limit", "unlimited", "none"}:
        return 0
    volume = re.sub(r"(?i: ?(/ ?|per |a )s(ec|econd)?)$|(?<=B)ps$", "", text)
    if bits := re.fullmatch(rf"({_NUMBER}) ?([kmg])(?:bits?|bps)", volume.lower()):
        return int(number(bits[1]) * 1000 ** ("kmg".index(bits[2]) + 1) / 8)
    # "Mb/s" means bits to some people and bytes to others.
    if not re.fullmatch(rf"{_NUMBER} ?(?![KMG]b$)(?i:([kmgt]i?)?(b|o|bytes?)?)", volume):
        raise Unreadable("Write a rate such as 10 MB/s or 100 Mbit/s.")
    return size(volume)


def duration(text: str, *, unit_seconds: int = 1) -> float:
    """Read seconds from `1,5 h`, `1 h 30 min`, `daily`, or a bare number of `unit_seconds`."""
    text = _without_punctuation(text).lower()
    if re.fullmatch(_NUMBER, text):
        return float(number(text) * unit_seconds)
    text = " ".join(_IN_DIGITS.get(word, word) for word in text.removeprefix("@").split())
    if often := re.fullmatch(
        r"([1-9]\d{0,2}) ?(?:times|x) ((?:every|each|per|an?) .+|\w+ly)", text
    ):
        return duration(often[2]) / int(often[1])
    text = re.sub(r"(?<=\d)-(?=[a-z])", " ", text)
    text = re.sub(r"(?<=\d )hourly$", "h", text)
    text = f"1 {_INTERVALS[text]}" if text in _INTERVALS else text
    text = re.sub(r"^half an? (?=[a-z]+$)", "0.5 ", text)
    text = re.sub(r"^(?:every|each|per|an?) (?=[a-z]+$)", "1 ", text)
    text = re.sub(r"^every |(?<=[a-z])(?:,? and|,)(?= )", "", text)
    if re.search("month|year", text):
        raise Unreadable("Months and years vary. Write a duration such as 5 min, 4 h or 30 days.")
    part = rf"({_NUMBER}) ?([a-z]+)"
    parts = re.findall(part, text)
    if not parts or re.sub(part, "", text) or any(unit not in _SECONDS for _, unit in parts):
        raise Unreadable("Write a duration such as 90 s, 5 min, 4 h or 2 days.")
    return float(sum(number(digits) * _SECONDS[unit] for digits, unit in parts))


def amount(text: str) -> float:
    """Read a number, a percentage, or a duration as seconds."""
    return duration(text.strip().removesuffix("%"))


def time_of_day(text: str) -> time:
    """Read `18:30`, `18.30`, `18h30` or `6:30 pm`."""
    text = normalize(text).lower()
    if re.fullmatch(TIME_OF_DAY, text):
        hour, minute, second = [*map(int, re.findall(r"\d+", text)), 0, 0][:3]
        if "m" in text:
            first_hour = 12 if "p" in text else 0
            # With am or pm, any other hour is invalid, and `time` refuses the -1.
            hour = first_hour + hour % 12 if 1 <= hour <= 12 else -1
        with suppress(ValueError):
            return time(hour, minute, second)
    raise Unreadable("Write a time of day such as 08:00 or 6:30 pm.")


def day(text: str) -> date:
    """Read `2027-03-31`, `31.03.2027`, `3/31/2027`, `31 March 2027` or `2027年3月31日`."""
    text = re.sub(r"(?<=\d)(st|nd|rd|th)\b", "", normalize(text).lower())
    parts = [part for part in re.split(r"[-./, 年月日년월일]+", text) if part]
    names = {name[:n]: str(i) for i, name in enumerate(_MONTHS.split(), 1) for n in (3, 4, 9)}
    with suppress(ValueError, OverflowError):
        first, second, third = (int(names.get(part, part)) for part in parts)
        if first >= 1970:
            return date(first, second, third)
        is_day_first = parts[0] not in names and (parts[1] in names or "." in text or first > 12)
        if third >= 1970 and is_day_first:
            return date(third, second, first)
        if third >= 1970 and (parts[0] in names or second > 12 or first == second):
            return date(third, first, second)
    if re.fullmatch(r"((0?[1-9]|1[0-2])[-/ ]){2}\d{4}", text):
        raise Unreadable(f"In {text} either number could be the month. Write it like 2027-03-31.")
    raise Unreadable("Write a date such as 2027-03-31 or 31.03.2027.")


@cache
def zone_names() -> dict[str, str]:
    """Return the names of all time zones by their lower-case form."""
    return {n.lower(): n for n in sorted(available_timezones() - {"localtime", "Factory"})}


def zone(name: str) -> ZoneInfo:
    if name.lower() not in zone_names():
        raise Unreadable("Write a time zone such as Europe/Berlin or UTC.")
    return ZoneInfo(zone_names()[name.lower()])


def moment(text: str, *, now: datetime, where: tzinfo = UTC) -> datetime:
    """Read a date with a time, `18:00`, `tomorrow 06:00`, `in 2 h` or `3 days ago`, as UTC.

    Args:
        where: The time zone of a text that ends in none.
    """
    text = normalize(text).lower()
    try:
        if span := re.fullmatch(r"in (.+)|(.+) ago", text):
            return now + timedelta(seconds=duration(span[1]) if span[1] else -duration(span[2]))
        rest, _, last = text.rpartition(" ")
        if rest and (last == "utc" or re.match(r"[a-z]+/", last)):
            text, where = rest, zone(last)
        local = _parse_wall_clock(text, today=now.astimezone(where).date())
        if local.tzinfo is None:
            local = local.replace(tzinfo=where)
        if local.utcoffset() != local.replace(fold=1).utcoffset():
            raise Unreadable(f"Clocks in {where} change at that hour. Write the time in UTC.")
        return local.astimezone(UTC)
    except OverflowError:
        raise Unreadable(_MOMENT_HINT) from None


def _parse_wall_clock(text: str, *, today: date) -> datetime:
    if re.fullmatch(r"\d{4}-\d\d-\d\d[t ]\d\d:\d\d(:\d\d(\.\d+)?)? ?(z|[-+][\d:]+)?", text):
        with suppress(ValueError):
            return datetime.fromisoformat(text.upper())
    # A time has more than digits; "31.03" and "2 h" could be a date and a duration.
    match = re.fullmatch(rf"(?:(.*?),? (?:at )?|(?=.*(?:[:mu]|h\d)))(?!\d+$)({TIME_OF_DAY})", text)
    named, at = (match[1] or "today", time_of_day(match[2])) if match else (text, time())
    days = {"yesterday": -1, "today": 0, "tomorrow": 1}.get(named)
    if days is None and not re.search(r"\d{4}", named):
        raise Unreadable(_MOMENT_HINT)
    return datetime.combine(day(named) if days is None else today + timedelta(days=days), at)
