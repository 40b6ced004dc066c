"""Responses of the S3 server that a bucket is imported from are validated before use."""

import pytest

from rs3gw.importing.core import import_plan
from rs3gw.importing.core.import_plan import (
    BadListing,
    ListedVersion,
    check_page,
    fetch_part_bytes,
)

MIB = 2**20
MULTIPART = "0" * 32 + "-3"


def keys(*names, size_bytes=1):
    return [ListedVersion(key=name, size_bytes=size_bytes) for name in names]


@pytest.mark.parametrize(
    "page",
    [
        keys("c", "b"),
        keys("a", "b"),
        keys("b", "c", size_bytes=-1),
        keys("b", size_bytes=2**60),
        keys(*(f"k{i:05}" for i in range(2001))),
    ],
)
def test_listing_page_that_makes_no_progress_is_rejected(page):
    with pytest.raises(BadListing):
        check_page(page, "a")


def test_invalid_keys_are_reported_and_metadata_is_sanitized():
    assert import_plan.key_problem("../../etc/passwd") == ""
    for key in ("", "a\x00b", "ä" * 513, "\ud800"):
        assert import_plan.key_problem(key)
    assert (
        import_plan.normalize_etag('"ABC"') == ""
        and import_plan.normalize_etag(f'"{MULTIPART}"') == MULTIPART
    )
    found = {"Name": "Gr\xc3\xbc\xc3\x9fe", "x": "=?UTF-8?Q?=C3=A4?=", "a b": "1", "own": "2"}
    assert import_plan.clean_metadata(found, "own") == {"name": "Grüße", "x": "ä"}
    assert import_plan.clean_metadata({"x": "a\r\nSet-Cookie: b"}, "") == {"x": "a Set-Cookie: b"}
    assert import_plan.clean_metadata({"x": "y" * 9000}, "") is None


def test_part_size_follows_source_when_known():
    assert fetch_part_bytes(20 * MIB, MULTIPART, 8 * MIB, 5 * 2**30) == 8 * MIB
    # A first part that cannot be, or none: in one piece while that is small enough.
    assert fetch_part_bytes(20 * MIB, MULTIPART, 20 * MIB, 5 * 2**30) == 0
    assert fetch_part_bytes(100 * MIB, MULTIPART, 0, 5 * 2**30) == 64 * MIB
    assert fetch_part_bytes(20 * MIB, "0" * 32, 0, 10 * MIB) == 10 * MIB
    assert fetch_part_bytes(5 * 2**40, "0" * 32, 0, 5 * 2**30) * 10_000 >= 5 * 2**40
