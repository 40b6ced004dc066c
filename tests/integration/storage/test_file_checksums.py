"""Reading a file returns the bytes that were written, or raises an error."""

import hashlib
import os
import random

import pytest

from rs3gw.storage.disks import blobs, file_sums

SIZE = 9 * 2**20 + 5
DATA = random.Random(1).randbytes(SIZE)
NAME = hashlib.sha256(DATA).hexdigest()


@pytest.fixture
def path(db):
    body = blobs.stage([DATA[:70_000], DATA[70_000:]])
    body.install()
    return blobs.file_path(NAME)


def read(start=0, length=SIZE):
    return b"".join(file_sums.read_range(blobs.open_checked(NAME, None)[0], NAME, start, length))


def flip(path, place):
    with path.open("r+b") as file:
        file.seek(place)
        file.write(bytes([DATA[place] ^ 4]))


def test_any_range_can_be_read(path):
    for start, length in [(0, SIZE), (0, 1), (SIZE - 1, 1), (4 * 2**20 - 3, 6), (1000, 5 * 2**20)]:
        assert read(start, length) == DATA[start : start + length]


def test_modest_range_is_checked_and_read_with_one_call_to_its_disk(path, monkeypatch):
    file, calls = blobs.open_checked(NAME, None)[0], []
    monkeypatch.setattr(file, "run", lambda work, size_bytes=0: calls.append(size_bytes) or work())
    assert list(file_sums.read_range(file, NAME, 0, 2**20)) == [DATA[: 2**20]]
    assert calls == [2**20]


def test_range_is_readable_if_its_own_blocks_are_intact(path):
    flip(path, 8 * 2**20)
    assert read(0, 7 * 2**20) == DATA[: 7 * 2**20]
    with pytest.raises(OSError, match="hash does not match"):
        read(8 * 2**20 + 100, 1)


def test_corruption_after_read_is_detected_by_next_read(path):
    assert read() == DATA
    flip(path, 12)
    with pytest.raises(OSError, match="hash does not match"):
        read(0, 10)


def test_no_corrupt_bytes_are_yielded_before_error(path):
    flip(path, SIZE - 1)
    found = b""
    with pytest.raises(OSError, match="hash does not match"):
        for chunk in file_sums.read_range(blobs.open_checked(NAME, None)[0], NAME, 0, SIZE):
            found += chunk
    assert DATA.startswith(found)
    assert len(found) >= 8 * 2**20


@pytest.mark.parametrize("sums", [None, b"", b"x" * 88])
def test_missing_or_corrupt_block_checksums_are_recomputed(path, sums):
    os.removexattr(path, file_sums.ATTRIBUTE)
    if sums is not None:
        os.setxattr(path, file_sums.ATTRIBUTE, sums)
    assert read(5, 10) == DATA[5:15]
    assert len(os.getxattr(path, file_sums.ATTRIBUTE)) == 8 * 11
    flip(path, 5)
    with pytest.raises(OSError, match="hash does not match"):
        read(5, 10)


def test_corruption_is_detected_without_xattr_support(path, monkeypatch):
    os.removexattr(path, file_sums.ATTRIBUTE)
    monkeypatch.setattr(file_sums, "ATTRIBUTE", "nowhere.sums")
    hashed = []
    summing = file_sums.BlockHasher
    monkeypatch.setattr(file_sums, "BlockHasher", lambda: hashed.append(1) or summing())
    assert (read(), read(1, 5), read(7 * 2**20, 5)) == (DATA, DATA[1:6], DATA[7 * 2**20 :][:5])
    assert hashed == [1]
    flip(path, 0)
    with pytest.raises(OSError, match="hash does not match"):
        read(0, 1)
