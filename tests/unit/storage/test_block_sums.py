"""Block checksums match the blocks' bytes, however the input was chunked."""

import random

import pytest

from rs3gw.storage.core import block_sums
from rs3gw.storage.core.block_sums import BLOCK_BYTES_MIN, BlockHasher, BlockSums, crc, unpack


@pytest.fixture
def small(monkeypatch):
    """Let blocks begin with 16 bytes, and a file have four of them."""
    monkeypatch.setattr(block_sums, "BLOCK_BYTES_MIN", 16)
    monkeypatch.setattr(block_sums, "BLOCKS_MAX", 4)


def sums_of(data, rng):
    summing = BlockHasher()
    while data:
        size = rng.randrange(1, 40)
        summing.update(data[:size])
        data = data[size:]
    return summing.result()


@pytest.mark.parametrize("size", [1, 15, 16, 17, 63, 64, 65, 127, 128, 129, 1000])
def test_each_block_checksum_matches_its_block(small, size):
    rng = random.Random(size)
    data = rng.randbytes(size)
    found = sums_of(data, rng)
    step = found.block_bytes
    assert found.sums == tuple(crc(data[at : at + step]) for at in range(0, size, step))
    assert len(found.sums) <= 4
    assert unpack(found.pack(), size) == found
    assert unpack(found.pack(), size + step) is None


def test_byte_range_maps_to_overlapping_blocks():
    sums = BlockSums(100, (1, 2, 3))
    assert list(sums.blocks(0, 1)) == [0]
    assert list(sums.blocks(99, 2)) == [0, 1]
    assert list(sums.blocks(100, 100)) == [1]
    assert list(sums.blocks(0, 201)) == [0, 1, 2]


@pytest.mark.parametrize("data", [b"", b"1", bytes(8), bytes(9), bytes(16)])
def test_unpacking_invalid_block_checksums_returns_none(data):
    assert unpack(data, BLOCK_BYTES_MIN) is None


def test_block_checksums_of_largest_body_fit_in_xattr():
    block_bytes = BLOCK_BYTES_MIN
    while -(-5 * 2**30 // block_bytes) >= block_sums.BLOCKS_MAX:
        block_bytes *= 2
    largest = BlockSums(block_bytes, (2**64 - 1,) * -(-5 * 2**30 // block_bytes))
    assert len(largest.pack()) < 3600
