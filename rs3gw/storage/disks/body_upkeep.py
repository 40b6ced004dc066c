"""Checks, quarantines, deletes and lists bodies, as `replication.repair.healing` decides."""

import hashlib
import os
from collections.abc import Callable, Iterable, Iterator
from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from pathlib import Path

from django.conf import settings

from rs3gw.common.private_file import sync_directory
from rs3gw.storage import rows
from rs3gw.storage.core import pieces
from rs3gw.storage.core.checksums import is_hash
from rs3gw.storage.disks import (
    blobs,
    body_locations,
    file_sums,
    piece_files,
    s3_bodies,
    unused_bodies,
)
from rs3gw.storage.disks.body_folders import BodyFile, Folder, data_folder, working_folders
from rs3gw.storage.disks.disk_threads import DiskTimeout
from rs3gw.storage.models import InlineBody

AT_ENDPOINT = -1


@dataclass(frozen=True, slots=True)
class CheckResult:
    """The result of checking a whole body against its hash.

    Attributes:
        size_bytes: How many bytes were read.
        problem: How it is damaged; "" if it is intact.
        inode: Of the file that was read; 0 for a small body in the database, `AT_ENDPOINT` for one
            at the S3 endpoint.
        is_certain: False after a read error, because the stored bytes may be intact.
    """

    size_bytes: int
    problem: str = ""
    inode: int = 0
    is_certain: bool = True


def drop(sha256: str, *, older_than: float) -> bool:
    """Delete this node's copy of a body; return whether it is gone.

    A copy that arrived after `older_than` (Unix seconds) stays: a write may be about to use it.
    """
    is_gone = _drop_file(sha256, older_than=older_than)
    if settings.RS3GW_BODY_ENDPOINT is None or not is_hash(sha256):
        return is_gone
    if blobs.file_status(sha256):
        return False
    if is_gone := s3_bodies.drop(sha256, older_than=older_than):
        body_locations.forget(body_locations.ENDPOINT_ID, [sha256])
    return is_gone


def _drop_file(sha256: str, *, older_than: float) -> bool:
    """Delete the file of a body; return whether it is gone.

    It moves the file before it checks its age, so a copy that arrives just now is kept.
    """
    folder = body_locations.locate(sha256)
    try:
        trashed = unused_bodies.move_to_trash(folder, sha256) if folder.is_working else None
        if trashed is None:
            return False
        if trashed.st_mtime >= older_than:
            body_locations.restore_from_trash(folder, sha256)
            return False
        # The collector may have put it back in between: then it is simply still there.
        unused_bodies.delete_from_trash(folder, sha256)
    except OSError:
        if folder.disk is None:
            raise
        return False
    return blobs.file_status(sha256) is None


def verify_file(sha256: str) -> CheckResult | None:
    """Check a large body against its hash; None if this node does not have it."""
    reading = verify_in_folder(body_locations.locate(sha256), sha256)
    chunks = s3_bodies.read_whole(sha256) if reading is None and is_hash(sha256) else None
    return reading if chunks is None else _verify(chunks, sha256, AT_ENDPOINT)


def verify_in_folder(folder: Folder, sha256: str) -> CheckResult | None:
    """Check a file against its hash; None if it is absent, or its disk does not answer.

    It does not use the database, so any thread may call it.
    """
    if not folder.is_working:
        return None
    try:
        with folder.run(partial(BodyFile, folder, folder.file_path(sha256))) as file:
            status = file.run(partial(os.fstat, file.fileno()))
            if pieces.is_coded(sha256):
                chunks = piece_files.read_checked(file, sha256, status.st_size, file.run)
            else:
                chunks = iter(partial(file.run, partial(file.read, file_sums.READ_BYTES)), b"")
            return _verify(chunks, sha256, status.st_ino, partial(folder.report_read_error, sha256))
    except FileNotFoundError, DiskTimeout:
        return None
    except OSError as error:
        folder.report_read_error(sha256, error)
        problem = f"it cannot be opened: {error.strerror}"
        return CheckResult(0, problem, _inode(folder, sha256), is_certain=False)


def verify_inline(sha256: str) -> CheckResult | None:
    """Check a small body against its hash; None if the database does not have it."""
    data = rows.read_inline_unchecked(sha256)
    return None if data is None else _verify([data], sha256, inode=0)


def _verify(
    chunks: Iterable[bytes],
    sha256: str,
    inode: int,
    on_error: Callable[[OSError], None] = lambda _: None,
) -> CheckResult:
    digest, size_bytes, is_coded = hashlib.sha256(), 0, pieces.is_coded(sha256)
    try:
        for chunk in chunks:
            if not is_coded:
                digest.update(chunk)
            size_bytes += len(chunk)
    except DiskTimeout:
        raise
    except OSError as error:
        if isinstance(error.__cause__, pieces.PieceDamaged):
            return CheckResult(size_bytes, str(error.strerror), inode)
        on_error(error)
        return CheckResult(
            size_bytes, f"it cannot be read: {error.strerror}", inode, is_certain=False
        )
    is_intact = is_coded or digest.hexdigest() == pieces.hash_of(sha256)
    return CheckResult(size_bytes, "" if is_intact else "its bytes do not match its hash", inode)


def _inode(folder: Folder, sha256: str) -> int:
    with suppress(OSError):
        if status := folder.stat(folder.file_path(sha256)):
            return status.st_ino
    return 0


def quarantine_directory() -> Path:
    """Return the directory of damaged bodies that were not on a disk of their own."""
    return data_folder().quarantine


def quarantine_file(sha256: str, *, inode: int, now_ms: int) -> Path | None:
    """Move a damaged body to the quarantine; return its new path.

    Returns:
        None if the file was deleted or replaced since it was checked.
    """
    if inode == AT_ENDPOINT:
        target = _quarantine_path(data_folder(), sha256, now_ms)
        if not s3_bodies.quarantine(sha256, target):
            return None
        body_locations.forget(body_locations.ENDPOINT_ID, [sha256])
        return target
    folder = body_locations.locate(sha256)

    def move() -> Path | None:
        source, target = folder.file_path(sha256), _quarantine_path(folder, sha256, now_ms)
        source.replace(target)
        if target.stat().st_ino != inode:
            target.replace(source)
            return None
        sync_directory(source.parent)
        return target

    try:
        path = folder.run(move) if folder.is_working else None
        body_locations.forget_if_gone(folder, sha256)
    except OSError as error:
        if isinstance(error, FileNotFoundError):
            return None
        if folder.disk is None:
            raise
        folder.report_write_error(error)
        return None
    return path


def quarantined_before(cutoff_ms: int) -> Iterator[tuple[str, str]]:
    """Yield the name and the body's hash of each file that was quarantined before a time."""
    for folder in working_folders():
        # The disk's probe reports a failure.
        with suppress(OSError):
            for name in folder.list_names(folder.quarantine.name):
                former, _, moved_ms = name.rpartition(".")
                if moved_ms.isdecimal() and int(moved_ms) < cutoff_ms:
                    yield name, pieces.hash_of(former)


def delete_from_quarantine(name: str) -> None:
    for folder in working_folders():
        folder.run_later((folder.quarantine / name).unlink)


def quarantine_inline(sha256: str, *, now_ms: int) -> Path | None:
    """Write a damaged small body into the quarantine; its row is left to the caller."""
    data = rows.read_inline_unchecked(sha256)
    if data is None:
        return None
    target = _quarantine_path(data_folder(), sha256, now_ms)
    target.write_bytes(data)
    return target


def delete_inline(sha256: str) -> None:
    """Delete a small body; runs inside the caller's transaction."""
    InlineBody.objects.filter(sha256=sha256).delete()


def _quarantine_path(folder: Folder, sha256: str, now_ms: int) -> Path:
    folder.make_directory(folder.quarantine)
    return folder.quarantine / f"{sha256}.{now_ms}"


def inline_names_after(name: str, limit: int) -> list[str]:
    """Return the names of the next small bodies in the database, in order."""
    bodies = InlineBody.objects.filter(sha256__gt=name).order_by("sha256")
    return list(bodies.values_list("sha256", flat=True)[:limit])
