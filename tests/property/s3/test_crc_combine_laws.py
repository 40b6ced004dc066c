"""The CRC of a whole is that of its parts, combined."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from rs3gw.storage.core.checksums import CRC_ALGORITHMS, checksum_of, combine_all


def crc(algorithm, data):
    return checksum_of(algorithm, data)


@pytest.mark.parametrize("algorithm", sorted(CRC_ALGORITHMS))
@given(st.lists(st.binary(max_size=300), max_size=6))
def test_combined_part_crcs_equal_crc_of_whole(algorithm, parts):
    combined = combine_all(algorithm, [(crc(algorithm, part), len(part)) for part in parts])
    assert combined == crc(algorithm, b"".join(parts))


@pytest.mark.parametrize("algorithm", sorted(CRC_ALGORITHMS))
def test_crcs_of_large_parts_combine_correctly(algorithm):
    parts = [b"a" * 5_242_880, b"b" * 5_242_880, b"c" * 12_345]
    combined = combine_all(algorithm, [(crc(algorithm, part), len(part)) for part in parts])
    assert combined == crc(algorithm, b"".join(parts))
