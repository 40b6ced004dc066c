"""A part of a file as a response's body: the kernel copies it to the socket, Python never sees it.

Applications reach it as `environ["rs3gw.file_slice"](file, offset, length)`, or for whole files
as the `wsgi.file_wrapper` of PEP 3333. It is an ordinary iterable too.
"""

import os
import stat
from collections.abc import Callable, Iterator
from typing import IO, Any

from rs3gw.common import crowd

READ_BYTES = 256 * 1024


class FileSlice:
    """`length` bytes of an open file from `offset`; closing it closes the file.

    Attributes:
        on_damage: Called with the reason when the file cannot be read to the end.
        read_other_copy: Set for a file on a disk that may hang. It yields a range, given by its
            first byte and length, in place of that file.
    """

    def __init__(self, file: IO[bytes], offset: int, length: int) -> None:
        self.file = file
        self.offset = offset
        self.length = length
        self.on_damage: Callable[[str], None] | None = None
        self.read_other_copy: Callable[[int, int], Iterator[bytes]] | None = None

    def __len__(self) -> int:
        return self.length

    def __bool__(self) -> bool:
        return True

    def __iter__(self) -> Iterator[bytes]:
        position, end = self.offset, self.offset + self.length
        while position < end:
            size_bytes = min(crowd.piece_bytes(READ_BYTES), end - position)
            data = os.pread(self.file.fileno(), size_bytes, position)
            if not data:
                raise EOFError("the file is shorter than its announced length")
            position += len(data)
            yield data

    def close(self) -> None:
        self.file.close()


class _Blocks:
    """Iterates over a file-like object in blocks."""

    def __init__(self, file: Any, block_bytes: int) -> None:
        self._file = file
        self._block_bytes = block_bytes

    def __iter__(self) -> Iterator[bytes]:
        while block := self._file.read(self._block_bytes):
            yield block

    def close(self) -> None:
        close = getattr(self._file, "close", None)
        if close is not None:
            close()


def file_wrapper(file: Any, block_bytes: int = READ_BYTES) -> FileSlice | _Blocks:
    """Return the rest of a file as a response's body (`wsgi.file_wrapper`)."""
    try:
        status = os.fstat(file.fileno())
        position = file.tell()
    except AttributeError, OSError, ValueError:
        return _Blocks(file, block_bytes)
    if not stat.S_ISREG(status.st_mode):
        return _Blocks(file, block_bytes)
    return FileSlice(file, position, max(0, status.st_size - position))
