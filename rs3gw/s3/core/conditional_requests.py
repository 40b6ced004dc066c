"""Conditional requests (RFC 9110, section 13) as S3 evaluates them, and dates in HTTP headers."""

import re
from collections.abc import Mapping
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta

from rs3gw.common.units import parse_count
from rs3gw.s3.core.errors import S3Error

_MONTHS = ("jan", "feb", "mar", "apr", "may", "jun", "jul", "aug", "sep", "oct", "nov", "dec")
_TIME = r"(?P<hour>\d\d):(?P<minute>\d\d):(?P<second>\d\d)"
_MONTH = r"(?P<month>[a-z]{3})"
_DATE_FORMATS = (
    # `Sun, 06 Nov 1994 08:49:37 GMT`, `Sunday, 06-Nov-94 08:49:37 GMT`
    re.compile(
        rf"(?:[a-z]+, *)?(?P<day>\d\d?)[ -]{_MONTH}[ -](?P<year>\d{{4}}|\d\d) {_TIME} "
        r"(?:gmt|utc|ut|z|(?P<zone>[+-]\d{4}))",
        re.IGNORECASE | re.ASCII,
    ),
    # `Sun Nov  6 08:49:37 1994`
    re.compile(
        rf"[a-z]+ {_MONTH} +(?P<day>\d\d?) {_TIME} (?P<year>\d{{4}})", re.IGNORECASE | re.ASCII
    ),
)
_YEARS_AHEAD_MAX = 50


def parse_http_date(text: str, *, near: datetime) -> datetime | None:
    """Return a date in an HTTP header; None when it is malformed.

    Args:
        near: Roughly the current time; a two-digit year is at most 50 years after it.
    """
    text = text.strip()
    match = _DATE_FORMATS[0].fullmatch(text) or _DATE_FORMATS[1].fullmatch(text)
    if match is None or match["month"].lower() not in _MONTHS:
        return None
    year = int(match["year"])
    if len(match["year"]) == 2:
        latest = near.year + _YEARS_AHEAD_MAX
        year = latest - (latest - year) % 100
    try:
        date = datetime(
            year,
            _MONTHS.index(match["month"].lower()) + 1,
            int(match["day"]),
            int(match["hour"]),
            int(match["minute"]),
            # A leap second.
            59 if match["second"] == "60" else int(match["second"]),
            tzinfo=UTC,
        )
        return date - _zone_offset(match.groupdict().get("zone") or "+0000")
    except ValueError, OverflowError:
        return None


def _zone_offset(zone: str) -> timedelta:
    offset = timedelta(hours=int(zone[1:3]), minutes=int(zone[3:]))
    return -offset if zone[0] == "-" else offset


READ_CONDITIONS = frozenset(
    {"if-match", "if-none-match", "if-modified-since", "if-unmodified-since"}
)
# Some S3 clients omit the quotation marks.
_TAG = re.compile(r'(W/)?"([^"]*)"|([^\s,"]+)')


def _has_etag(header: str, etag: str | None, *, is_strong: bool) -> bool:
    """Return whether a list of entity tags contains this one, or is `*`.

    Args:
        etag: None matches nothing.
        is_strong: Ignore tags that a proxy has marked as weak.
    """
    tags = {
        quoted or plain for weak, quoted, plain in _TAG.findall(header) if not (weak and is_strong)
    }
    return etag is not None and bool({"*", etag} & tags)


def _precondition_failed(header: str) -> S3Error:
    message = f"The condition {header} does not hold."
    return S3Error("PreconditionFailed", message, details={"Condition": header})


def check_read(
    headers: Mapping[str, str], *, etag: str, last_modified: datetime, prefix: str = ""
) -> bool:
    """Return whether to send the object; False means 304 Not Modified.

    Args:
        prefix: `x-amz-copy-source-` for the conditions of a copy.

    Raises:
        S3Error: PreconditionFailed.
    """
    modified = last_modified.replace(microsecond=0)
    if_match = headers.get(f"{prefix}if-match")
    if if_match is not None:
        if not _has_etag(if_match, etag, is_strong=True):
            raise _precondition_failed("If-Match")
    else:
        limit = parse_http_date(headers.get(f"{prefix}if-unmodified-since", ""), near=modified)
        if limit is not None and modified > limit:
            raise _precondition_failed("If-Unmodified-Since")
    if_none = headers.get(f"{prefix}if-none-match")
    if if_none is not None:
        return not _has_etag(if_none, etag, is_strong=False)
    limit = parse_http_date(headers.get(f"{prefix}if-modified-since", ""), near=modified)
    return limit is None or modified > limit


def if_range_matches(headers: Mapping[str, str], *, etag: str, last_modified: datetime) -> bool:
    """Return whether If-Range still holds: a changed object is sent as a whole."""
    given = headers.get("if-range")
    if given is None:
        return True
    modified = last_modified.replace(microsecond=0)
    date = parse_http_date(given, near=modified)
    return given.strip().strip('"') == etag if date is None else date == modified


def check_write(headers: Mapping[str, str], *, current_etag: str | None) -> None:
    """Refuse a write whose condition does not hold for the version that it replaces."""
    if_match = headers.get("if-match")
    if if_match is not None:
        if current_etag is None:
            raise S3Error("NoSuchKey", "If-Match names an object that does not exist.")
        if not _has_etag(if_match, current_etag, is_strong=True):
            raise _precondition_failed("If-Match")
    if_none = headers.get("if-none-match")
    if if_none is not None and _has_etag(if_none, current_etag, is_strong=False):
        raise _precondition_failed("If-None-Match")


@dataclass(frozen=True, slots=True)
class DeleteConditions:
    """Conditions of a delete, as texts; None for those that were not sent."""

    etag: str | None = None
    last_modified: str | None = None
    size_bytes: str | None = None


UNCONDITIONAL = DeleteConditions()
# The headers of DeleteObject for these fields.
DELETE_CONDITIONS = ("if-match", "x-amz-if-match-last-modified-time", "x-amz-if-match-size")


def check_delete(
    conditions: DeleteConditions, *, etag: str | None, last_modified: datetime, size_bytes: int
) -> None:
    """Refuse a delete whose conditions do not hold.

    Args:
        etag: None for a delete marker, which no entity tag matches.
    """
    holds = conditions.etag is None or _has_etag(conditions.etag, etag, is_strong=True)
    if conditions.last_modified is not None:
        modified = last_modified.replace(microsecond=0)
        wanted = _parse_http_or_iso_date(conditions.last_modified, near=modified)
        holds = holds and wanted.replace(microsecond=0) == modified
    if conditions.size_bytes is not None:
        wanted_bytes = parse_count(conditions.size_bytes)
        if wanted_bytes is None:
            raise S3Error("InvalidArgument", "The size in a condition must be a whole number.")
        holds = holds and wanted_bytes == size_bytes
    if not holds:
        raise S3Error("PreconditionFailed", "A condition of the delete does not hold.")


def _parse_http_or_iso_date(text: str, *, near: datetime) -> datetime:
    date = parse_http_date(text, near=near)
    if date is None:
        try:
            date = datetime.fromisoformat(text)
        except ValueError:
            raise S3Error("InvalidArgument", "The date of a condition cannot be read.") from None
    return date if date.tzinfo else date.replace(tzinfo=UTC)
