"""Receives a large body from a node of protocol version 1, which resumes where it stopped.

A partial file is locked while it is written, and checked against the whole hash at the end.
"""

import errno
import fcntl
import hashlib
import os
from collections.abc import Iterable
from contextlib import suppress
from functools import partial
from pathlib import Path

from rs3gw.storage import blobs, disk_reserve, file_sums
from rs3gw.storage.core.block_sums import BlockHasher
from rs3gw.storage.disks.body_folders import BodyFile, Folder, Wait
from rs3gw.storage.errors import BodyBusy, BodyMismatch, StorageFull
from rs3gw.storage.incoming_files import (
    folders_for_writing,
    no_disk_error,
    write_all,
)

READ_BYTES = 1024 * 1024


def received_bytes(sha256: str) -> int:
    """Return how many bytes of a partial body were received; 0 if none."""
    return max((_bytes_in(folder, sha256) for folder in folders_for_writing(sha256)), default=0)


def _bytes_in(folder: Folder, sha256: str) -> int:
    with suppress(OSError):
        if status := folder.stat(_partial_path(folder, sha256), Wait.BRIEFLY):
            return status.st_size
    return 0


def resume_receive(
    sha256: str, start: int, chunks: Iterable[bytes], expected_bytes: int = 0
) -> int:
    """Replace all after byte `start` of a partial body by `chunks`, and move it into place.

    If `chunks` raises an error, the bytes so far are kept for the next attempt.

    Args:
        expected_bytes: The size of the whole body if it is known, to choose a disk that has room.

    Returns:
        The size of the body in bytes.

    Raises:
        BodyBusy: Someone else is sending it.
        BodyMismatch: Less than `start` is here, or the bytes are not those of the hash; in that
            case nothing of it is kept.
        StorageFull: The disk is full or fails.
        BodyStoreDown: It belongs to an S3 endpoint that does not take it; what has come is kept.
    """
    try:
        with _open_on_any_disk(sha256, start, expected_bytes) as file:
            return _receive(file, sha256, chunks)
    except OSError as error:
        if isinstance(error, ConnectionError | TimeoutError):
            raise
        raise StorageFull.because("The body cannot be written", error) from error


def _open_on_any_disk(sha256: str, start: int, expected_bytes: int) -> BodyFile:
    folders, failure = folders_for_writing(sha256), None
    if start and len(folders) > 1:
        folders.sort(key=lambda folder: -_bytes_in(folder, sha256))
    for folder in folders:
        wait = Wait.IF_FEW if folder is folders[-1] else Wait.BRIEFLY
        try:
            return folder.run(partial(_open_at, folder, sha256, start, expected_bytes), wait=wait)
        except OSError as error:
            folder.report_write_error(error)
            failure = error
    raise failure or no_disk_error()


def _open_at(folder: Folder, sha256: str, start: int, expected_bytes: int) -> BodyFile:
    """Open and lock the partial file, and cut it off at `start`."""
    path = _partial_path(folder, sha256)
    folder.make_directory(folder.incoming)
    file = BodyFile(folder, os.open(path, os.O_RDWR | os.O_CREAT, 0o600), "r+b")
    try:
        _lock(file, path)
        found_bytes = os.fstat(file.fileno()).st_size
        if found_bytes < start:
            raise BodyMismatch(
                f"Only {found_bytes} bytes of the body are here. Resume from that offset."
            )
        file.truncate(start)
        disk_reserve.require_space(folder.root, expected_bytes - start)
    except BaseException as error:
        _delete_if_disk_full(path, error)
        file.close_now()
        raise
    return file


def _receive(file: BodyFile, sha256: str, chunks: Iterable[bytes]) -> int:
    folder, hasher, summing = file.folder, hashlib.sha256(), BlockHasher()
    path, size_bytes = _partial_path(folder, sha256), 0
    try:
        while chunk := file.run(partial(file.read, READ_BYTES)):
            hasher.update(chunk)
            summing.update(chunk)
            size_bytes += len(chunk)
        for chunk in chunks:
            hasher.update(chunk)
            summing.update(chunk)
            size_bytes += len(chunk)
            file.run(partial(write_all, file, chunk))
        if hasher.hexdigest() != sha256:
            file.run(partial(path.unlink, missing_ok=True))
            raise BodyMismatch
        file.run(partial(file_sums.store_sums, file, summing.result()))
        file.run(partial(os.fsync, file.fileno()), size_bytes)
    except OSError as error:
        if not isinstance(error, ConnectionError | TimeoutError):
            folder.report_write_error(error)
            folder.run_later(partial(_delete_if_disk_full, path, error))
        raise
    # Rename it under the lock, so that nobody writes into a finished body.
    blobs.install_file(folder, path, sha256)
    return size_bytes


def _delete_if_disk_full(path: Path, error: BaseException) -> None:
    if isinstance(error, OSError) and error.errno in {errno.ENOSPC, errno.EFBIG}:
        path.unlink(missing_ok=True)


def _partial_path(folder: Folder, sha256: str) -> Path:
    return folder.incoming / f"part-{sha256}"


def _lock(file: BodyFile, path: Path) -> None:
    try:
        fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
        is_same = os.fstat(file.fileno()).st_ino == path.stat().st_ino
    except (BlockingIOError, FileNotFoundError):
        is_same = False
    if not is_same:
        raise BodyBusy
