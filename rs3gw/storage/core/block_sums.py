"""Checksums of the blocks of a body, so that a range can be checked without the rest.

Large bodies have larger blocks, because all checksums must fit into one extended attribute.
"""

import struct
from collections.abc import Iterator
from dataclasses import dataclass

from rs3gw.storage.core.checksums import crt

BLOCK_BYTES_MIN = 2**20
# With eight bytes each they fill less than the 4 KiB that ext4 has for all attributes of a file.
BLOCKS_MAX = 400
_NUMBER = struct.Struct("<Q")


@dataclass(frozen=True, slots=True)
class BlockSums:
    """The CRC-64 of each block of a body; the last block may be shorter."""

    block_bytes: int
    sums: tuple[int, ...]

    def pack(self) -> bytes:
        return b"".join(map(_NUMBER.pack, (self.block_bytes, *self.sums)))

    def blocks(self, start: int, length: int) -> range:
        """Return the numbers of the blocks that hold `length` bytes from `start`."""
        return range(start // self.block_bytes, -(-(start + length) // self.block_bytes))


def unpack(data: bytes, size_bytes: int) -> BlockSums | None:
    """Read what `BlockSums.pack` wrote; None if it does not fit a body of this size."""
    if len(data) <= _NUMBER.size or len(data) % _NUMBER.size:
        return None
    block_bytes, *sums = (number for (number,) in _NUMBER.iter_unpack(data))
    is_whole = block_bytes >= BLOCK_BYTES_MIN and len(sums) == -(-size_bytes // block_bytes)
    return BlockSums(block_bytes, tuple(sums)) if is_whole else None


def crc(data: bytes | memoryview, former: int = 0) -> int:
    """Return the CRC-64 of some bytes, after others that had the CRC `former`."""
    return int(crt().crc64nvme(data, former))


class BlockHasher:
    """Computes the block checksums while a body arrives."""

    def __init__(self) -> None:
        self._block_bytes = BLOCK_BYTES_MIN
        self._sums: list[int] = []
        self._block_crc = self._filled_bytes = 0

    def update(self, chunk: bytes | bytearray | memoryview) -> None:
        for piece in self._pieces(memoryview(chunk)):
            self._block_crc = crc(piece, self._block_crc)
            self._filled_bytes += len(piece)
            if self._filled_bytes == self._block_bytes:
                self._sums.append(self._block_crc)
                self._block_crc = self._filled_bytes = 0
                if len(self._sums) == BLOCKS_MAX:
                    self._double_block_size()

    def _pieces(self, view: memoryview) -> Iterator[memoryview]:
        """Yield bytes up to the end of each block."""
        while view:
            room = self._block_bytes - self._filled_bytes
            yield view[:room]
            view = view[room:]

    def _double_block_size(self) -> None:
        """Double the block size by combining each pair of blocks."""
        halves = zip(self._sums[::2], self._sums[1::2], strict=True)
        self._sums = [crt().combine_crc64nvme(a, b, self._block_bytes) for a, b in halves]
        self._block_bytes *= 2

    def result(self) -> BlockSums:
        last = (self._block_crc,) if self._filled_bytes else ()
        return BlockSums(self._block_bytes, (*self._sums, *last))
