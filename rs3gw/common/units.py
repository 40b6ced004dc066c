"""Sizes, rates and durations as people read them; `typed_values` reads what they type."""

import re

_SIZE_STEPS = ("B", "KiB", "MiB", "GiB", "TiB", "PiB", "EiB")
_COUNT = re.compile(r"[0-9]{1,18}")


def parse_count(text: str) -> int | None:
    """Return a whole number from 0 on, of at most 18 digits; None for any other text.

    Python takes digits of other scripts, too, and fails at some thousands of them.
    """
    return int(text) if _COUNT.fullmatch(text) else None


def format_exact_size(size_bytes: int) -> str:
    """Return a size without rounding, such as `5 MiB` or `1500`."""
    for step, unit in reversed(list(enumerate(_SIZE_STEPS[1:5], start=1))):
        if size_bytes and size_bytes % 1024**step == 0:
            return f"{size_bytes // 1024**step} {unit}"
    return str(size_bytes)


def format_size_with_unit(size_bytes: int) -> str:
    """Return `format_exact_size`, but `1500 B` for a bare number."""
    return format_exact_size(size_bytes) + (" B" if size_bytes % 1024 else "")


def format_exact_number(number: float) -> str:
    """Format a number so that it cannot be read as thousands: `1.1250`, not `1.125`."""
    text = f"{number:.9f}".rstrip("0").rstrip(".")
    return f"{text}0" if re.fullmatch(r"[1-9]\d{0,2}\.\d{3}", text) else text


def format_exact_rate(bytes_per_second: int) -> str:
    """Return a rate that a form reads back without loss: `10 MiB/s`, `100 Mbit/s`, `no limit`."""
    if not bytes_per_second:
        return "no limit"
    if bytes_per_second % 125_000 == 0 and bytes_per_second % 2**20:
        return f"{bytes_per_second // 125_000} Mbit/s"
    return format_exact_size(bytes_per_second) + (" B/s" if bytes_per_second % 1024 else "/s")


def format_exact_duration(seconds: float) -> str:
    """Return a duration in the largest unit that needs no fraction, such as `5 min`."""
    for unit, length in (("d", 86_400), ("h", 3600), ("min", 60)):
        if seconds and seconds % length == 0:
            return f"{seconds // length:.0f} {unit}"
    return f"{format_exact_number(seconds)} s"


def format_bytes(size_bytes: float) -> str:
    """Return a size such as `512 B`, `4.0 KiB` or `1.5 GiB`."""
    size = float(size_bytes)
    for unit in _SIZE_STEPS[:-1]:
        if abs(size) < 1024:
            return f"{size:.0f} B" if unit == "B" else f"{size:.1f} {unit}"
        size /= 1024
    return f"{size:.1f} {_SIZE_STEPS[-1]}"


def format_rate(bytes_per_second: float) -> str:
    """Return a rate such as `1.2 MiB/s`."""
    return f"{format_bytes(bytes_per_second)}/s"


def format_duration(seconds: float) -> str:
    """Return a span such as `40 ms`, `3.2 s`, `12 min`, `5 h 10 min` or `3 days`."""
    if seconds < 1:
        return f"{seconds * 1000:.0f} ms"
    if seconds < 10:
        return f"{seconds:.1f} s"
    if seconds < 90:
        return f"{seconds:.0f} s"
    if seconds < 5400:
        return f"{seconds / 60:.0f} min"
    if seconds < 172_800:
        return f"{int(seconds // 3600)} h {int(seconds % 3600 // 60)} min"
    return f"{seconds / 86_400:.0f} days"
