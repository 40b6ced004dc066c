"""Detects silent corruption of body files before a client gets their bytes.

Each file has the checksums of its blocks in an extended attribute. A file without them, such as one
that was copied by hand, is checked once against its SHA-256.
"""

import contextlib
import errno
import hashlib
import os
from collections import deque
from collections.abc import Iterator
from functools import partial
from typing import IO, NamedTuple

from rs3gw.common import clock, crowd, process_state
from rs3gw.storage.core import pieces
from rs3gw.storage.core.block_sums import BlockHasher, BlockSums, crc, unpack
from rs3gw.storage.disks.body_folders import BodyFile

ATTRIBUTE = "user.rs3gw.sums"
READ_BYTES = 512 * 1024
# A range up to this size is read in one piece, so that nobody has to join two.
ONE_PIECE_BYTES_MAX = 2**20
STEP_BYTES = 4 * 2**20
# Blocks that were just checked come from the page cache, so they need no second check.
FRESH_SECONDS = 60.0
CACHE_ENTRIES_MAX = 4096


_spare_buffers: deque[memoryview] = process_state.resettable(deque(maxlen=16))
_checked_at: dict[tuple[object, ...], float] = process_state.resettable({})
# For file systems without extended attributes.
_sums_in_memory: dict[tuple[object, ...], BlockSums] = process_state.resettable({})


def store_sums(file: IO[bytes], sums: BlockSums) -> None:
    """Store the block checksums of a file, if its file system has extended attributes."""
    with contextlib.suppress(OSError):
        os.setxattr(file.fileno(), ATTRIBUTE, sums.pack())


def verify_range_here(file: IO[bytes], sha256: str, start: int, length: int) -> None:
    """Check the blocks that hold `length` bytes, at least one, from `start` of a body.

    The caller must be in `Folder.run` already.

    Raises:
        OSError: The file is damaged or cannot be read.
    """
    state = _stat_file(file, sha256)
    sums = _load_block_sums(file, state)
    if sums is not None:
        blocks = sums.blocks(start, length)
        checked_at = _checked_at.get((*state, blocks))
        if checked_at is not None and clock.monotonic() - checked_at < FRESH_SECONDS:
            return
        if _blocks_match(file, sums, blocks):
            _put_in_cache(_checked_at, (*state, blocks), clock.monotonic())
            return
    # The checksums are missing, or may be damaged themselves.
    sums = _verify_whole(file, sha256)
    store_sums(file, sums)
    # Writing the attribute changes the file's state.
    state = _stat_file(file, sha256)
    _put_in_cache(_sums_in_memory, state, sums)
    _put_in_cache(_checked_at, (*state, sums.blocks(start, length)), clock.monotonic())


def read_range(file: BodyFile, sha256: str, start: int, length: int) -> Iterator[bytes]:
    """Yield `length` bytes from `start` of a body's file, and close it at the end.

    Raises:
        OSError: The file is damaged or cannot be read; all earlier chunks were intact.
    """
    is_one_piece = length <= ONE_PIECE_BYTES_MAX and not crowd.is_present()
    with file:
        while length > 0:
            # Send the first blocks before the last ones are checked.
            step = unchecked_bytes = min(length, STEP_BYTES - start % STEP_BYTES)
            length -= step
            while step > 0:
                size_bytes = step if is_one_piece else min(crowd.piece_bytes(READ_BYTES), step)
                work = partial(_verify_and_read, file, sha256, start, unchecked_bytes, size_bytes)
                chunk = file.run(work, unchecked_bytes)
                if not chunk:
                    raise OSError(errno.EIO, "it is shorter than it was")
                start, step, unchecked_bytes = start + len(chunk), step - len(chunk), 0
                yield chunk


def _verify_and_read(
    file: IO[bytes], sha256: str, start: int, unchecked_bytes: int, size_bytes: int
) -> bytes:
    """Verify a range of a body's file against its checksums, and return the range's first bytes.

    The range begins at `start`. `unchecked_bytes` are verified, and `size_bytes` are returned.
    The two steps are one function so that they share a hand-over to the thread of the disk.
    """
    if unchecked_bytes:
        verify_range_here(file, sha256, start, unchecked_bytes)
    return os.pread(file.fileno(), size_bytes, start)


class _FileState(NamedTuple):
    """Identifies a file and its last change."""

    sha256: str
    device: int
    inode: int
    changed_ns: int
    size_bytes: int


def _stat_file(file: IO[bytes], sha256: str) -> _FileState:
    status = os.fstat(file.fileno())
    return _FileState(sha256, status.st_dev, status.st_ino, status.st_ctime_ns, status.st_size)


def _load_block_sums(file: IO[bytes], state: _FileState) -> BlockSums | None:
    try:
        data = os.getxattr(file.fileno(), ATTRIBUTE)
    except OSError:
        return _sums_in_memory.get(state)
    return unpack(data, state.size_bytes)


def _iter_chunks(file: IO[bytes], start: int, end: int) -> Iterator[memoryview]:
    """Yield a range of a file; each piece is valid until the next one is read."""
    try:
        buffer = _spare_buffers.pop()
    except IndexError:
        buffer = memoryview(bytearray(READ_BYTES))
    while start < end and (size_bytes := os.preadv(file.fileno(), [buffer[: end - start]], start)):
        start += size_bytes
        yield buffer[:size_bytes]
    _spare_buffers.append(buffer)


def _blocks_match(file: IO[bytes], sums: BlockSums, blocks: range) -> bool:
    for number in blocks:
        block_crc = 0
        start = number * sums.block_bytes
        for piece in _iter_chunks(file, start, start + sums.block_bytes):
            block_crc = crc(piece, block_crc)
        if block_crc != sums.sums[number]:
            return False
    return True


def _verify_whole(file: IO[bytes], sha256: str) -> BlockSums:
    """Check a file against its SHA-256, and return its block checksums.

    Raises:
        OSError: The hash does not match.
    """
    digest, summing = hashlib.sha256(), BlockHasher()
    for piece in _iter_chunks(file, 0, os.fstat(file.fileno()).st_size):
        digest.update(piece)
        summing.update(piece)
    if digest.hexdigest() != pieces.hash_of(sha256):
        raise OSError(errno.EIO, "its hash does not match")
    return summing.result()


def _put_in_cache[T](
    memory: dict[tuple[object, ...], T], name: tuple[object, ...], value: T
) -> None:
    if len(memory) >= CACHE_ENTRIES_MAX:
        memory.clear()
    memory[name] = value
