"""Names of buckets."""

import pytest

from rs3gw.storage.core.bucket_name_rules import RESERVED_NAMES, check_bucket_name


@pytest.mark.parametrize("name", ["abc", "my-bucket", "my.bucket.2", "1st", "a" * 63])
def test_valid_bucket_name_is_accepted(name):
    assert check_bucket_name(name) == ""


@pytest.mark.parametrize(
    "name",
    [
        "",
        "ab",
        "a" * 64,
        "Upper",
        "under_score",
        "-a-",
        "abc-",
        ".abc",
        "a..b",
        "a.-b",
        "a-.b",
        "10.0.0.1",
        "ä-bucket",
        "new\nline",
        *sorted(RESERVED_NAMES),
    ],
)
def test_invalid_bucket_name_returns_reason(name):
    assert check_bucket_name(name)
