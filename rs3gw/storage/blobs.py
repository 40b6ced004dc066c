"""Bodies on disk: immutable files that are named by their SHA-256.

The node writes a body to a temporary file, syncs it, renames it and syncs the directory, all before
a row refers to it. So a crash leaves at most an unused file, which the collector deletes. A body is
written again even if it exists: that renews the file's age, so the collector cannot delete it
before the commit.

Transfers between nodes can resume. Their partial files are locked while they are written, and
checked against the whole hash at the end.
"""

import contextlib
import errno
import fcntl
import hashlib
import os
import secrets
import tempfile
from collections.abc import Collection, Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from pathlib import Path
from typing import IO

from django.conf import settings

from rs3gw.common import clock
from rs3gw.common.private_file import sync_directory
from rs3gw.storage import disk_reserve, file_sums, rows, s3_bodies
from rs3gw.storage.core import encrypted_bodies
from rs3gw.storage.core.block_sums import BlockHasher
from rs3gw.storage.core.checksums import Digests
from rs3gw.storage.errors import BodyBusy, BodyMismatch, BodyStoreDown, EntityTooLarge, StorageFull

EMPTY_SHA256 = hashlib.sha256(b"").hexdigest()
READ_BYTES = 1024 * 1024


@dataclass(slots=True)
class StagedBody:
    """A body that has arrived completely, and that no row refers to yet.

    Either `inline` holds its bytes, or `temporary` is its synced file.

    Attributes:
        size_bytes: Size before encryption.
        md5_hex: MD5 before encryption.
        sha256_hex: Name of the body: the hash of what is stored.
        checksums: Checksums before encryption, in base64, by algorithm.
        plain_sha256_hex: Hash of what was received, if the body is stored encrypted.
    """

    size_bytes: int
    md5_hex: str
    sha256_hex: str
    checksums: Mapping[str, str] = field(default_factory=dict)
    inline: bytes | None = None
    temporary: Path | None = None
    plain_sha256_hex: str = ""

    def install(self) -> None:
        """Move the body into place; call this before a row refers to it.

        Raises:
            StorageFull: The disk is full or fails. The body is thrown away.
            BodyStoreDown: It belongs to an S3 endpoint that has not confirmed it; it is discarded.
        """
        if self.temporary is None:
            return
        try:
            install_file(self.temporary, self.sha256_hex)
        except BodyStoreDown:
            self.discard()
            raise
        except OSError as error:
            self.discard()
            raise StorageFull.because("The body cannot be moved into place", error) from error
        self.temporary = None

    def discard(self) -> None:
        """Delete the staged body; does nothing once it was installed."""
        if self.temporary is not None:
            _remove(self.temporary)
            self.temporary = None


def stage(
    chunks: Iterable[bytes], *, algorithms: Collection[str] = (), key: bytes | None = None
) -> StagedBody:
    """Receive a body in one pass, hashing while it is written.

    Args:
        chunks: The bytes, in any sizes; an error they raise discards the body.
        algorithms: Checksums to compute besides MD5 and SHA-256.
        key: 32 bytes to encrypt the body with; None stores it as it is.

    Raises:
        EntityTooLarge: The body exceeds RS3GW_OBJECT_SIZE_MAX.
        StorageFull: The disk is full or fails.
    """
    digests = Digests(algorithms)
    if key is None:
        return _stage(chunks, digests, settings.RS3GW_OBJECT_SIZE_MAX_BYTES)
    salt = secrets.token_bytes(encrypted_bodies.SALT_BYTES)
    body = stage_raw(encrypted_bodies.encrypt_stream(_hash_chunks(chunks, digests), key, salt))
    body.size_bytes, body.md5_hex, body.plain_sha256_hex, body.checksums = digests.finish()
    return body


def stage_raw(chunks: Iterable[bytes]) -> StagedBody:
    """Receive a body as a node stores it, encrypted or not; nothing but its name is computed.

    Raises:
        EntityTooLarge: No body of RS3GW_OBJECT_SIZE_MAX is so large, even when it is encrypted.
        StorageFull: The disk is full or fails.
    """
    size_max_bytes = encrypted_bodies.encrypted_size(settings.RS3GW_OBJECT_SIZE_MAX_BYTES)
    return _stage(chunks, Digests(also=["sha256"]), size_max_bytes)


def _hash_chunks(chunks: Iterable[bytes], digests: Digests) -> Iterator[bytes]:
    for chunk in chunks:
        digests.update(chunk)
        if digests.size_bytes > settings.RS3GW_OBJECT_SIZE_MAX_BYTES:
            raise EntityTooLarge
        yield chunk


def _stage(chunks: Iterable[bytes], digests: Digests, size_max_bytes: int) -> StagedBody:
    head = bytearray()
    iterator = iter(chunks)
    for chunk in iterator:
        digests.update(chunk)
        head += chunk
        if len(head) > settings.RS3GW_INLINE_BODY_MAX_BYTES:
            return _stage_file(head, iterator, digests, size_max_bytes)
    if not disk_reserve.has_database_space(int(clock.monotonic() * 10)):
        raise StorageFull.because("The body cannot be written", disk_reserve.disk_full_error())
    return StagedBody(*digests.finish(), inline=bytes(head))


def _stage_file(
    head: bytearray, rest: Iterator[bytes], digests: Digests, size_max_bytes: int
) -> StagedBody:
    directory, summing = incoming_directory(), BlockHasher()
    try:
        fd, name = tempfile.mkstemp(dir=directory)
    except OSError as error:
        raise StorageFull.because("A temporary file cannot be created", error) from error
    temporary = Path(name)
    try:
        with os.fdopen(fd, "wb", buffering=0) as file:
            size_bytes = _write_all(file, head)
            summing.update(head)
            for chunk in rest:
                digests.update(chunk)
                summing.update(chunk)
                size_bytes += _write_all(file, chunk)
                if size_bytes > size_max_bytes:
                    raise EntityTooLarge
            if not disk_reserve.has_free_space():
                raise disk_reserve.disk_full_error()
            file_sums.store_sums(file, summing.result())
            # A failed sync fails the request; it is never tried again on the same file.
            os.fsync(file.fileno())
    except OSError as error:
        _remove(temporary)
        if isinstance(error, ConnectionError | TimeoutError):
            raise
        raise StorageFull.because("The body cannot be written", error) from error
    except BaseException:
        _remove(temporary)
        raise
    return StagedBody(*digests.finish(), temporary=temporary)


def _remove(temporary: Path) -> None:
    """Delete a temporary file; if the disk fails, the collector does it later."""
    with contextlib.suppress(OSError):
        temporary.unlink()


def _write_all(file: IO[bytes], chunk: bytes | bytearray) -> int:
    view = memoryview(chunk)
    while view:
        view = view[file.write(view) :]
    return len(chunk)


def install_file(temporary: Path, sha256: str) -> None:
    """Move a synced file to where the body with this hash belongs.

    Raises:
        BodyStoreDown: It belongs to an S3 endpoint that has not confirmed it; the file stays.
    """
    if settings.RS3GW_BODY_STORE == "s3" and s3_bodies.upload(sha256, temporary):
        temporary.unlink()
        return
    target = file_path(sha256)
    directory = target.parent
    _ensure_directory(directory)
    temporary.replace(target)
    sync_directory(directory)


def file_path(sha256: str) -> Path:
    return Path(settings.RS3GW_DATA_DIR) / "blobs" / sha256[:2] / sha256


def trash_path(sha256: str) -> Path:
    """Return the path of a body in the trash, before its final deletion."""
    return Path(settings.RS3GW_DATA_DIR) / "trash" / sha256


def incoming_directory() -> Path:
    """Return the directory of bodies that are being received."""
    directory = Path(settings.RS3GW_DATA_DIR) / "incoming"
    _ensure_directory(directory)
    return directory


def open_file(sha256: str) -> IO[bytes] | None:
    """Open the file of a body, or return None when this node has none.

    A body in the trash is still whole; it is looked for there too, because the collector may
    be about to put it back.
    """
    for path in (file_path(sha256), trash_path(sha256)):
        try:
            return path.open("rb", buffering=0)
        except FileNotFoundError:
            continue
    return None


def open_checked(sha256: str, size_bytes: int, start: int = 0) -> tuple[IO[bytes] | None, str]:
    """Open the file of a body that must have this size, and be readable from `start`.

    Returns:
        The file or None, and the problem if the file exists but is damaged.
    """
    file = None
    try:
        file = open_file(sha256)
        if file is None:
            return None, ""
        found_bytes = os.fstat(file.fileno()).st_size
        problem = f"its file has {found_bytes} bytes instead of {size_bytes}"
        if found_bytes == size_bytes:
            # Find a failing disk now, while the caller can still use another copy.
            os.pread(file.fileno(), 1, start)
            return file, ""
    except OSError as error:
        problem = f"its file cannot be read: {error.strerror}"
    if file is not None:
        file.close()
    return None, problem


def stored_bytes(sha256: str) -> int | None:
    """Return the size of a body as a file or at the endpoint, None when this node has neither."""
    for path in (file_path(sha256), trash_path(sha256)):
        try:
            return path.stat().st_size
        except FileNotFoundError:
            continue
    return s3_bodies.size_of(sha256)


def has_file(sha256: str) -> bool:
    return file_path(sha256).exists() or trash_path(sha256).exists()


def is_installed(sha256: str) -> bool:
    """Return whether this node has a body, and is not about to delete it."""
    return file_path(sha256).exists() or s3_bodies.size_of(sha256) is not None


def reset_age(sha256: str) -> None:
    """Reset the age of a body, so that the collector keeps it for another grace period."""
    with contextlib.suppress(FileNotFoundError):
        os.utime(file_path(sha256))
    s3_bodies.reset_age(sha256)


def _ensure_directory(directory: Path) -> None:
    if directory.is_dir():
        return
    directory.mkdir(parents=True, exist_ok=True)
    sync_directory(directory.parent)


@dataclass(frozen=True, slots=True)
class LocalBody:
    """A locally readable body; `read` it or `close` it.

    With neither `file` nor `inline`, it is at the node's S3 endpoint.
    """

    sha256: str
    size_bytes: int
    file: IO[bytes] | None = None
    inline: bytes | None = None

    def read(self, start: int, length: int) -> Iterator[bytes]:
        """Return `length` bytes from `start`.

        Raises:
            BodyStoreDown: The endpoint does not respond.
            OSError: The file turns out to be damaged.
        """
        if self.file is not None:
            return file_sums.read_range(self.file, self.sha256, start, length)
        if self.inline is not None:
            return iter([self.inline[start : start + length]])
        return s3_bodies.open_range(self.sha256, self.size_bytes, start, length)[0]

    def close(self) -> None:
        if self.file is not None:
            self.file.close()


def open_local(sha256: str) -> LocalBody | None:
    """Open a body, or return None when this node has none of that name.

    Raises:
        BodyStoreDown: The endpoint does not respond.
    """
    file = open_file(sha256)
    if file is not None:
        return LocalBody(sha256, os.fstat(file.fileno()).st_size, file=file)
    inline = rows.read_inline(sha256)
    if inline is not None:
        return LocalBody(sha256, len(inline), inline=inline)
    size_bytes = s3_bodies.size_of(sha256)
    return None if size_bytes is None else LocalBody(sha256, size_bytes)


def received_bytes(sha256: str) -> int:
    """Return how many bytes of a partial body were received; 0 if none."""
    try:
        return _partial_path(sha256).stat().st_size
    except FileNotFoundError:
        return 0


def resume_receive(sha256: str, start: int, chunks: Iterable[bytes]) -> int:
    """Replace all after byte `start` of a partial body by `chunks`, and move it into place.

    If `chunks` raises an error, the bytes so far are kept for the next attempt.

    Returns:
        The size of the body in bytes.

    Raises:
        BodyBusy: Someone else is sending it.
        BodyMismatch: Less than `start` is here, or the bytes are not those of the hash; in that
            case nothing of it is kept.
        StorageFull: The disk is full or fails.
        BodyStoreDown: It belongs to an S3 endpoint that does not take it; what has come is kept.
    """
    path = _partial_path(sha256)
    try:
        path.touch()
        with path.open("r+b", buffering=0) as file:
            _lock(file, path)
            found_bytes = os.fstat(file.fileno()).st_size
            if found_bytes < start:
                raise BodyMismatch(
                    f"Only {found_bytes} bytes of the body are here. Resume from that offset."
                )
            file.truncate(start)
            if not disk_reserve.has_free_space():
                raise disk_reserve.disk_full_error()
            if _append_and_hash(file, chunks) != sha256:
                path.unlink(missing_ok=True)
                raise BodyMismatch
            os.fsync(file.fileno())
            size_bytes = file.tell()
            # Rename it under the lock, so that nobody writes into a finished body.
            install_file(path, sha256)
            return size_bytes
    except OSError as error:
        if isinstance(error, ConnectionError | TimeoutError):
            raise
        if error.errno == errno.ENOSPC:
            _remove(path)
        raise StorageFull.because("The body cannot be written", error) from error


def _partial_path(sha256: str) -> Path:
    return incoming_directory() / f"part-{sha256}"


def _lock(file: IO[bytes], path: Path) -> None:
    try:
        fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
        is_same = os.fstat(file.fileno()).st_ino == path.stat().st_ino
    except (BlockingIOError, FileNotFoundError):
        is_same = False
    if not is_same:
        raise BodyBusy


def _append_and_hash(file: IO[bytes], chunks: Iterable[bytes]) -> str:
    """Append chunks to a file and store its block checksums; return the hash of all of it."""
    hasher, summing = hashlib.sha256(), BlockHasher()
    while chunk := file.read(READ_BYTES):
        hasher.update(chunk)
        summing.update(chunk)
    for chunk in chunks:
        hasher.update(chunk)
        summing.update(chunk)
        _write_all(file, chunk)
    file_sums.store_sums(file, summing.result())
    return hasher.hexdigest()
