"""A stored object, or a range of it, as a file that can be read again."""

import hashlib
import io
from collections.abc import Callable, Iterator
from typing import Any

Open = Callable[[int, int], Iterator[bytes]]


class RangeReader(io.RawIOBase):
    """Reads a range through `open_range(start, length)`, without holding all of it in memory.

    boto3 reads a body once to sign it if the connection is not encrypted, once to send it, and
    again for each retry.
    """

    def __init__(self, open_range: Open, start: int, size_bytes: int) -> None:
        super().__init__()
        self._open = open_range
        self._start = start
        self._size_bytes = size_bytes
        self._position = 0
        self._chunks: Iterator[bytes] | None = None
        self._rest = memoryview(b"")

    def __len__(self) -> int:
        return self._size_bytes

    def readable(self) -> bool:
        return True

    def seekable(self) -> bool:
        return True

    def tell(self) -> int:
        return self._position

    def seek(self, offset: int, whence: int = io.SEEK_SET) -> int:
        bases = {io.SEEK_SET: 0, io.SEEK_CUR: self._position, io.SEEK_END: self._size_bytes}
        position = min(self._size_bytes, max(0, bases[whence] + offset))
        if position != self._position:
            self._position, self._chunks, self._rest = position, None, memoryview(b"")
        return position

    def prime(self) -> RangeReader:
        """Read the first bytes now, so that a body that cannot be read fails here."""
        if not self._rest and self._position < self._size_bytes:
            self._rest = memoryview(next(self._source(), b""))
        return self

    def read(self, size: int | None = -1) -> bytes:
        """Return the next `size` bytes, fewer only at the end."""
        left = self._size_bytes - self._position
        wanted = left if size is None or size < 0 else min(size, left)
        pieces: list[memoryview] = []
        count = 0
        while count < wanted:
            if not self._rest:
                self._rest = memoryview(next(self._source(), b""))
            if not self._rest:
                raise OSError("the object's data is shorter than its size")
            # Some signers read a few KiB at a time, so avoid copying the rest of a chunk each time.
            pieces.append(self._rest[: wanted - count])
            self._rest = self._rest[wanted - count :]
            count += len(pieces[-1])
        self._position += wanted
        return b"".join(pieces)

    def readinto(self, buffer: Any) -> int:
        data = self.read(len(buffer))
        buffer[: len(data)] = data
        return len(data)

    def _source(self) -> Iterator[bytes]:
        if self._chunks is None:
            start, left = self._start + self._position, self._size_bytes - self._position
            self._chunks = iter(self._open(start, left))
        return self._chunks


def md5_of(body: RangeReader | bytes) -> str:
    """Return the MD5 of a body in hex; a reader is at its beginning afterwards."""
    return _hash_of(body, "md5")


def sha256_of(body: RangeReader | bytes) -> str:
    """Return the SHA-256 of a body in hex; a reader is at its beginning afterwards."""
    return _hash_of(body, "sha256")


def _hash_of(body: RangeReader | bytes, algorithm: str) -> str:
    file: Any = io.BytesIO(body) if isinstance(body, bytes) else body
    digest = hashlib.file_digest(file, lambda: hashlib.new(algorithm, usedforsecurity=False))
    file.seek(0)
    return digest.hexdigest()
