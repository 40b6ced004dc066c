"""The Range header (RFC 9110, section 14), as S3 serves it: one range of bytes, or all of them."""

import re

from rs3gw.s3.core.errors import S3Error

_UNIT = "bytes="
_RANGE = re.compile(r"([0-9]*)-([0-9]*)")
# Python refuses to parse thousands of digits.
_DIGITS_MAX = 18


def parse_range(header: str, size_bytes: int) -> tuple[int, int] | None:
    """Return (first byte, number of bytes); None to send the whole object.

    None also stands for a malformed header, several ranges, and the last bytes of an empty object.

    Raises:
        S3Error: InvalidRange: the range starts behind the end, or asks for the last 0 bytes.
    """
    given = header.strip()
    if given[: len(_UNIT)].lower() != _UNIT:
        return None
    # Empty elements of a list are ignored.
    ranges = [text.strip() for text in given[len(_UNIT) :].split(",") if text.strip()]
    match = _RANGE.fullmatch(ranges[0]) if len(ranges) == 1 else None
    if match is None or not (match[1] or match[2]):
        return None
    if not match[1]:
        length = min(_parse_offset(match[2]), size_bytes)
        if _parse_offset(match[2]) == 0:
            raise _not_satisfiable(ranges[0], size_bytes)
        return (size_bytes - length, length) if length else None
    start = _parse_offset(match[1])
    end = _parse_offset(match[2]) if match[2] else size_bytes - 1
    if match[2] and end < start:
        return None
    if start >= size_bytes:
        raise _not_satisfiable(ranges[0], size_bytes)
    return start, min(end, size_bytes - 1) - start + 1


def _parse_offset(digits: str) -> int:
    significant = digits.lstrip("0") or "0"
    return int(significant) if len(significant) <= _DIGITS_MAX else 10**_DIGITS_MAX


def _not_satisfiable(given: str, size_bytes: int) -> S3Error:
    return S3Error(
        "InvalidRange",
        "The requested range is not satisfiable",
        headers={"Content-Range": f"bytes */{size_bytes}"},
        details={"RangeRequested": f"{_UNIT}{given}"[:100], "ActualObjectSize": str(size_bytes)},
    )


def parse_part_range(header: str, size_bytes: int) -> tuple[int, int]:
    """Return (first byte, number of bytes) of `x-amz-copy-source-range`."""
    match = re.fullmatch(r"bytes=([0-9]{1,18})-([0-9]{1,18})", header.strip())
    if not match or int(match[2]) < int(match[1]):
        raise S3Error(
            "InvalidArgument",
            "The x-amz-copy-source-range value must be of the form bytes=first-last where first "
            "and last are the zero-based offsets of the first and last bytes to copy",
        )
    first, last = int(match[1]), int(match[2])
    if last >= size_bytes:
        raise S3Error(
            "InvalidRange", f"Range specified is not valid for source object of size: {size_bytes}"
        )
    return first, last - first + 1
