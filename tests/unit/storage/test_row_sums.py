"""Row checksums: their inputs, and the corruption that they detect."""

import json

import pytest

from rs3gw.storage.core import row_sums

# In the order of `rs3gw.storage.rows.ENTRY_COLUMNS`.
ROW = (
    5,
    3,
    "photos/ä.jpg",
    "null",
    8123456789,
    17,
    117803161210978305,
    "{}",
    "live",
    "8d777f385d3dfec8815d20f7496026dc",
    "3a6eb0790f39ac87c94f3856b2dd2c5d110e6811602261a9a923d3bb23adc8b7",
    4,
    "image/jpeg",
    '{"owner": "olga"}',
    '{"a": "x: y, z"}',
    "{}",
    '{"CRC32": "rfPzYw=="}',
    "FULL_OBJECT",
    "[]",
    "node-1",
    True,
    "us-east-1",
    "{}",
    1,
)
WHOLE = (*ROW, *row_sums.row_checksums(ROW))


def test_row_checksum_algorithm_is_stable():
    """Changing the checksum inputs would make every stored row look corrupt."""
    assert row_sums.row_checksums(ROW) == (33804959861, 3313806495272749542)


def flipped(value):
    """Return a value with one bit changed."""
    if isinstance(value, str):
        data = bytearray(value.encode() or b" ")
        data[-1] ^= 1
        return data.decode()
    return value ^ 1


@pytest.mark.parametrize("place", range(1, len(WHOLE)))
def test_flipped_bit_in_any_column_is_detected(place):
    assert row_sums.is_intact(WHOLE)
    rotten = [*WHOLE[:place], flipped(WHOLE[place]), *WHOLE[place + 1 :]]
    assert not row_sums.is_intact(rotten)


def test_row_without_checksums_counts_as_intact():
    assert row_sums.is_intact((*ROW, None, None))


def test_json_formatting_does_not_affect_row_checksum():
    other = list(WHOLE)
    other[13] = json.dumps({"owner": "olga"}, separators=(",", ":"))
    other[14] = '{ "a" : "x: y, z" }'
    assert row_sums.is_intact(other)


def test_json_dump_matches_postgresql_key_order_and_numbers():
    value = {"bb": 1.0, "a": [{"z": 1e16, "y": 0.5}], "é": True, "c": None}
    assert row_sums.dump(value) == (
        '{"a": [{"y": 0.5, "z": 10000000000000000}], "c": null, "bb": 1, "é": true}'
    )


def test_wrong_is_latest_flag_is_distinguished_from_other_corruption():
    unmarked = [*WHOLE[:20], False, *WHOLE[21:]]
    assert row_sums.has_wrong_latest_flag(unmarked)
    assert not row_sums.has_wrong_latest_flag(WHOLE)
    assert not row_sums.has_wrong_latest_flag([*unmarked[:9], "other", *unmarked[10:]])
