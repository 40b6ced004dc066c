"""Read the files of a tar archive that a client uploads to be unpacked.

The archive is untrusted: its headers have size limits, and so has what it unpacks to.
"""

import bz2
import contextlib
import gzip
import io
import lzma
import tarfile
import zlib
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from typing import IO, Any, cast

from rs3gw.s3.core.errors import S3Error
from rs3gw.s3.core.name_checks import check_key

FILES_MAX = 10_000
PIECE_BYTES = 256 * 1024
# Header of one file, with its name.
HEADER_BYTES_MAX = 2**20
_DECOMPRESSORS: dict[bytes, Callable[[Any], Any]] = {
    b"\x1f\x8b": lambda file: gzip.GzipFile(fileobj=file),
    b"BZ": bz2.BZ2File,
    b"\xfd7": lzma.LZMAFile,
}
# RecursionError: `tarfile` calls itself for each header that continues another one.
_DAMAGED = (
    tarfile.TarError, EOFError, OSError, zlib.error, lzma.LZMAError, ValueError, RecursionError,
)  # fmt: skip


@dataclass(frozen=True, slots=True)
class Member:
    """A file of an archive; its chunks must be read before the next member."""

    key: str
    size_bytes: int
    chunks: Iterator[bytes]


class _ChunkReader(io.RawIOBase):
    """A file that is read once, from pieces."""

    def __init__(self, pieces: Iterator[bytes]) -> None:
        self._pieces, self._rest = pieces, b""

    def readable(self) -> bool:
        return True

    def readinto(self, buffer: memoryview) -> int:  # type: ignore[override]
        while not self._rest:
            piece = next(self._pieces, None)
            if piece is None:
                return 0
            self._rest = piece
        size = min(len(buffer), len(self._rest))
        buffer[:size], self._rest = self._rest[:size], self._rest[size:]
        return size


class _ForwardFile:
    """A file for `tarfile` that only moves forward, and never reads much at once."""

    def __init__(self, file: IO[bytes]) -> None:
        self._file, self._position = file, 0

    def tell(self) -> int:
        return self._position

    def read(self, size: int) -> bytes:
        if size > HEADER_BYTES_MAX:
            raise tarfile.ReadError("a header is too long")
        data = self._file.read(size)
        self._position += len(data)
        return data

    def seek(self, position: int) -> int:
        if position < self._position:
            raise tarfile.ReadError("its files are out of order")
        while self._position < position and self.read(min(PIECE_BYTES, position - self._position)):
            pass
        return self._position


def members(
    pieces: Iterator[bytes], *, prefix: str = "", with_directories: bool = True, bytes_max: int
) -> Iterator[Member]:
    """Yield the files of an archive, and directories as empty objects whose keys end in `/`.

    Args:
        pieces: A tar, plain or packed by gzip, bzip2 or xz.
        prefix: Put before each key, with a slash.
        bytes_max: Size of all files together.

    Raises:
        S3Error: The archive is damaged, too large, or holds links, devices or invalid keys.
    """
    count = total_bytes = 0
    with _as_s3_errors():
        archive = _open_tar(pieces)
        for item in archive:
            count, total_bytes = count + 1, total_bytes + item.size
            if count > FILES_MAX or total_bytes > bytes_max:
                raise S3Error(
                    "EntityTooLarge",
                    f"An archive may hold {FILES_MAX} files and {bytes_max} bytes, unpacked. "
                    "Split it into several archives.",
                )
            key = _member_key(item.name, prefix)
            if item.isdir():
                key = f"{key}/" if key else ""
                if not key or not with_directories:
                    continue
            elif not item.isreg():
                raise S3Error(
                    "InvalidRequest",
                    f"{item.name[:200]!a} is not a regular file. Pack files and directories only.",
                )
            check_key(key)
            yield Member(key, item.size, _read_member(archive, item))


@contextlib.contextmanager
def _as_s3_errors() -> Iterator[None]:
    """Turn errors of a damaged archive into S3 errors, but not those of the disk."""
    try:
        yield
    except _DAMAGED as error:
        if isinstance(error, OSError) and error.errno is not None:
            raise
        raise S3Error(
            "InvalidRequest",
            f"The archive cannot be read as tar, tar.gz, tar.bz2 or tar.xz: {error}",
        ) from None


def _open_tar(pieces: Iterator[bytes]) -> tarfile.TarFile:
    file = io.BufferedReader(_ChunkReader(pieces), PIECE_BYTES)
    unpack = _DECOMPRESSORS.get(file.peek(2)[:2])
    unpacked = file if unpack is None else unpack(file)
    return tarfile.open(fileobj=cast(IO[bytes], _ForwardFile(unpacked)), mode="r:")


def _member_key(name: str, prefix: str) -> str:
    """Return the key of a file; "" for the packed directory itself."""
    while name.startswith(("/", "./")):
        name = name.removeprefix(".").removeprefix("/")
    if name in ("", "."):
        return ""
    return f"{prefix.strip('/')}/{name}" if prefix.strip("/") else name


def _read_member(archive: tarfile.TarFile, item: tarfile.TarInfo) -> Iterator[bytes]:
    with _as_s3_errors():
        file = archive.extractfile(item)
        left = item.size
        while file is not None and left:
            piece = file.read(min(PIECE_BYTES, left))
            if not piece:
                raise EOFError("it ends too early")
            left -= len(piece)
            yield piece
