"""Conditions, dates and ranges of requests, as RFC 9110 has them."""

from datetime import UTC, datetime, timedelta

import pytest
from hypothesis import given
from hypothesis import strategies as st

from rs3gw.s3.core import conditional_requests, ranges
from rs3gw.s3.core.conditional_requests import parse_http_date
from rs3gw.s3.core.errors import S3Error

# With a fraction, as objects have it and headers do not.
WRITTEN = datetime(2026, 1, 2, 3, 4, 5, 678_000, tzinfo=UTC)
SAME = "Fri, 02 Jan 2026 03:04:05 GMT"
EARLIER = "Fri, 02 Jan 2026 03:04:04 GMT"
LATER = "Fri, 02 Jan 2026 03:04:06 GMT"
NO_DATES = [
    "",
    "nonsense",
    "Fri, 02 Jan 99999999999999 03:04:05 GMT",
    "Fri, 02 Jan 0000 03:04:05 GMT",
    "Fri, 31 Feb 2026 03:04:05 GMT",
    "Fri, 02 Xyz 2026 03:04:05 GMT",
    "Fri, 02 Jan 2026 25:04:05 GMT",
    "Mon, 01 Jan 0001 00:00:00 +2359",
    "2026-01-02T03:04:05Z",
]


def read(**headers):
    """Return 200, 304 or 412, as a GET with these headers is answered."""
    sent = {name.replace("_", "-"): value for name, value in headers.items()}
    try:
        is_sent = conditional_requests.check_read(sent, etag="abc", last_modified=WRITTEN)
    except S3Error as error:
        assert error.code == "PreconditionFailed"
        return 412
    return 200 if is_sent else 304


def is_range_sent(value):
    return conditional_requests.if_range_matches(
        {"if-range": value}, etag="abc", last_modified=WRITTEN
    )


@pytest.mark.parametrize(
    "text",
    [
        "Sun, 06 Nov 1994 08:49:37 GMT",
        "Sunday, 06-Nov-94 08:49:37 GMT",
        "Sun Nov  6 08:49:37 1994",
        "sun, 6 nov 1994 08:49:37 utc",
        "Sun, 06 Nov 1994 10:49:37 +0200",
    ],
)
def test_all_http_date_formats_are_parsed(text):
    assert parse_http_date(text, near=WRITTEN) == datetime(1994, 11, 6, 8, 49, 37, tzinfo=UTC)


@pytest.mark.parametrize(
    ("near", "digits", "year"),
    [(2026, 76, 2076), (2026, 77, 1977), (2099, 1, 2101), (2100, 99, 2099)],
)
def test_two_digit_year_is_never_far_in_future(near, digits, year):
    date = parse_http_date(
        f"Sunday, 06-Nov-{digits:02} 08:49:37 GMT", near=datetime(near, 1, 1, tzinfo=UTC)
    )
    assert date.year == year


@pytest.mark.parametrize("text", NO_DATES)
def test_invalid_date_is_ignored(text):
    assert parse_http_date(text, near=WRITTEN) is None
    assert read(if_modified_since=text) == read(if_unmodified_since=text) == 200


@given(st.text(st.characters(codec="latin-1")))
def test_arbitrary_text_parses_to_utc_date_or_none(text):
    date = parse_http_date(text, near=WRITTEN)
    assert date is None or date.tzinfo is UTC


@pytest.mark.parametrize(
    ("headers", "status"),
    [
        ({"if_unmodified_since": EARLIER}, 412),
        ({"if_unmodified_since": "Fri Jan  2 03:04:04 2026"}, 412),
        ({"if_unmodified_since": "Friday, 02-Jan-26 03:04:04 GMT"}, 412),
        ({"if_unmodified_since": SAME}, 200),
        ({"if_modified_since": SAME}, 304),
        ({"if_modified_since": "Fri Jan  2 03:04:05 2026"}, 304),
        ({"if_modified_since": EARLIER}, 200),
        # A tag counts before a date, and what must be so before what must not.
        ({"if_match": '"abc"', "if_unmodified_since": EARLIER}, 200),
        ({"if_match": '"x"', "if_unmodified_since": LATER}, 412),
        ({"if_none_match": '"x"', "if_modified_since": LATER}, 200),
        ({"if_none_match": '"abc"', "if_modified_since": EARLIER}, 304),
        ({"if_match": '"x"', "if_none_match": '"abc"'}, 412),
        ({"if_match": '"abc"', "if_none_match": '"abc"'}, 304),
        ({"if_unmodified_since": EARLIER, "if_none_match": '"abc"'}, 412),
        # A proxy that compresses marks tags as weak. They do for a cache, and not for an edit.
        ({"if_none_match": 'W/"abc"'}, 304),
        ({"if_match": 'W/"abc"'}, 412),
        ({"if_match": '"x", "abc"'}, 200),
        ({"if_match": '"x,abc"'}, 412),
        ({"if_match": "abc"}, 200),
        ({"if_match": "*"}, 200),
        ({"if_none_match": "*"}, 304),
    ],
)
def test_conditional_read_returns_expected_status(headers, status):
    assert read(**headers) == status


@pytest.mark.parametrize("value", ['"abc"', SAME, "Fri Jan  2 03:04:05 2026"])
def test_matching_if_range_serves_range(value):
    assert is_range_sent(value)


@pytest.mark.parametrize("value", ['"old"', 'W/"abc"', EARLIER, LATER, "nonsense", "", "*"])
def test_mismatching_if_range_ignores_range(value):
    assert not is_range_sent(value)


@pytest.mark.parametrize(
    ("header", "size_bytes", "span"),
    [
        ("bytes=5-99999999999999999999999", 10, (5, 5)),
        (f"bytes={'0' * 5000}5-{'9' * 5000}", 10, (5, 5)),
        ("bytes=-99999999999999999999999", 10, (0, 10)),
        ("Bytes=2-3", 10, (2, 2)),
        ("bytes=2-3,", 10, (2, 2)),
        ("bytes= 2-3 ", 10, (2, 2)),
        ("bytes=2-3, 5-6", 10, None),
        ("bytes=2-3, 50-60", 10, None),
        ("bytes=9999999999999999999999-2", 10, None),
        ("bytes=", 10, None),
        ("bytes", 10, None),
        ("bytes=a-b", 10, None),
        ("bytes=-5", 0, None),
    ],
)
def test_unusual_range_headers_are_parsed_or_ignored(header, size_bytes, span):
    assert ranges.parse_range(header, size_bytes) == span


@pytest.mark.parametrize(
    ("header", "size_bytes"),
    [("bytes=10-", 10), ("bytes=99999999999999999999-", 10), ("bytes=-0", 10), ("bytes=0-", 0)],
)
def test_unsatisfiable_range_error_includes_object_size(header, size_bytes):
    with pytest.raises(S3Error) as caught:
        ranges.parse_range(header, size_bytes)
    assert caught.value.code == "InvalidRange"
    assert caught.value.headers == {"Content-Range": f"bytes */{size_bytes}"}


def test_conditional_delete_accepts_http_and_iso_dates():
    for text in (SAME, "Fri Jan  2 03:04:05 2026", "2026-01-02T03:04:05Z", "2026-01-02T03:04:05"):
        wanted = conditional_requests.DeleteConditions(last_modified=text)
        conditional_requests.check_delete(wanted, etag="abc", last_modified=WRITTEN, size_bytes=0)
    with pytest.raises(S3Error):
        late = WRITTEN + timedelta(seconds=1)
        conditional_requests.check_delete(wanted, etag="abc", last_modified=late, size_bytes=0)


def test_failed_condition_is_named_in_the_error():
    with pytest.raises(S3Error) as caught:
        conditional_requests.check_write({"if-none-match": "*"}, current_etag="abc")
    assert caught.value.message == "The condition If-None-Match does not hold."
