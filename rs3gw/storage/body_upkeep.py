"""Checks, quarantines, deletes and lists bodies, as `replication.repair.healing` decides."""

import hashlib
import os
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

from django.conf import settings

from rs3gw.common import database
from rs3gw.common.private_file import sync_directory
from rs3gw.storage import blobs, file_sums, rows, s3_bodies
from rs3gw.storage.models import InlineBody

AT_ENDPOINT = -1
DIRECTORIES = tuple(f"{number:02x}" for number in range(256))
_IN_UPLOAD = "SELECT 1 FROM storage_uploadpart WHERE sha256 = %s LIMIT 1"


@dataclass(frozen=True, slots=True)
class Reading:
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


def is_in_upload(sha256: str) -> bool:
    """Return whether an unfinished upload needs a body; only this node has such a body."""
    return database.fetch_one(_IN_UPLOAD, (sha256,)) is not None


def drop(sha256: str, *, older_than: float) -> bool:
    """Delete this node's copy of a body; return whether it is gone.

    A copy that arrived after `older_than` (Unix seconds) stays: a write may be about to use it.
    """
    is_gone = _drop_file(sha256, older_than=older_than)
    if settings.RS3GW_BODY_ENDPOINT is None:
        return is_gone
    if blobs.file_path(sha256).exists() or is_in_upload(sha256):
        return False
    return s3_bodies.drop(sha256, older_than=older_than)


def _drop_file(sha256: str, *, older_than: float) -> bool:
    """Delete the file of a body; return whether it is gone.

    It moves the file before it checks its age, so a copy that arrives just now is kept.
    """
    trash = blobs.trash_path(sha256)
    trash.parent.mkdir(exist_ok=True)
    try:
        blobs.file_path(sha256).replace(trash)
        is_old = trash.stat().st_mtime < older_than
    except FileNotFoundError:
        return False
    if not is_old or is_in_upload(sha256):
        _put_back(sha256)
        return False
    # The collector may have put it back in between: then it is simply still there.
    trash.unlink(missing_ok=True)
    return not blobs.file_path(sha256).exists()


def _put_back(sha256: str) -> None:
    home, trash = blobs.file_path(sha256), blobs.trash_path(sha256)
    try:
        if home.exists():
            trash.unlink()
        else:
            trash.replace(home)
    except FileNotFoundError:
        return


def read_file(sha256: str) -> Reading | None:
    """Check a large body against its hash; None if this node does not have it."""
    try:
        file = blobs.file_path(sha256).open("rb", buffering=0)
    except FileNotFoundError:
        return _read_at_endpoint(sha256)
    except OSError as error:
        problem = f"it cannot be opened: {error.strerror}"
        return Reading(0, problem, _inode(sha256), is_certain=False)
    digest, size_bytes = hashlib.sha256(), 0
    with file:
        inode = os.fstat(file.fileno()).st_ino
        try:
            while chunk := file.read(file_sums.READ_BYTES):
                digest.update(chunk)
                size_bytes += len(chunk)
        except OSError as error:
            problem = f"it cannot be read: {error.strerror}"
            return Reading(size_bytes, problem, inode, is_certain=False)
    is_right = digest.hexdigest() == sha256
    return Reading(size_bytes, "" if is_right else "its bytes have another hash", inode)


def _read_at_endpoint(sha256: str) -> Reading | None:
    chunks = s3_bodies.read_whole(sha256)
    if chunks is None:
        return None
    digest, size_bytes = hashlib.sha256(), 0
    for chunk in chunks:
        digest.update(chunk)
        size_bytes += len(chunk)
    is_right = digest.hexdigest() == sha256
    return Reading(size_bytes, "" if is_right else "its bytes have another hash", AT_ENDPOINT)


def read_inline(sha256: str) -> Reading | None:
    """Check a small body against its hash; None if the database does not have it."""
    data = rows.read_inline_unchecked(sha256)
    if data is None:
        return None
    is_right = hashlib.sha256(data).hexdigest() == sha256
    return Reading(len(data), "" if is_right else "its bytes have another hash")


def _inode(sha256: str) -> int:
    try:
        return blobs.file_path(sha256).stat().st_ino
    except OSError:
        return 0


def aside_directory() -> Path:
    """Return the directory of damaged bodies."""
    return Path(settings.RS3GW_DATA_DIR) / "quarantine"


def set_file_aside(sha256: str, *, inode: int, now_ms: int) -> Path | None:
    """Move a damaged body to the quarantine; return its new place.

    Returns:
        None if the file was deleted or replaced since it was checked.
    """
    if inode == AT_ENDPOINT:
        target = _new_place(sha256, now_ms)
        return target if s3_bodies.set_aside(sha256, target) else None
    source = blobs.file_path(sha256)
    target = _new_place(sha256, now_ms)
    try:
        source.replace(target)
    except FileNotFoundError:
        return None
    if target.stat().st_ino != inode:
        target.replace(source)
        return None
    sync_directory(source.parent)
    return target


def keep_inline_aside(sha256: str, *, now_ms: int) -> Path | None:
    """Write a damaged small body into the quarantine; its row is left to the caller."""
    data = rows.read_inline_unchecked(sha256)
    if data is None:
        return None
    target = _new_place(sha256, now_ms)
    target.write_bytes(data)
    return target


def delete_inline(sha256: str) -> None:
    """Delete a small body; runs inside the caller's transaction."""
    InlineBody.objects.filter(sha256=sha256).delete()


def _new_place(sha256: str, now_ms: int) -> Path:
    directory = aside_directory()
    directory.mkdir(parents=True, exist_ok=True)
    return directory / f"{sha256}.{now_ms}"


def files_after(name: str) -> Iterator[str]:
    """Yield the names of the bodies on disk that come after `name`, in order."""
    root = Path(settings.RS3GW_DATA_DIR) / "blobs"
    for directory in DIRECTORIES:
        if directory < name[:2]:
            continue
        try:
            found = sorted(path.name for path in (root / directory).iterdir())
        except FileNotFoundError:
            continue
        yield from (entry for entry in found if entry > name)


def count_files() -> tuple[int, int]:
    """Return the number of bodies on disk, and their size in bytes."""
    bodies = size_bytes = 0
    root = Path(settings.RS3GW_DATA_DIR) / "blobs"
    for directory in DIRECTORIES:
        try:
            with os.scandir(root / directory) as found:
                for entry in found:
                    bodies += 1
                    size_bytes += _size(entry)
        except FileNotFoundError:
            continue
    return bodies, size_bytes


def _size(entry: "os.DirEntry[str]") -> int:
    try:
        return entry.stat().st_size
    except FileNotFoundError:
        return 0


def inline_after(name: str, limit: int) -> list[str]:
    """Return the names of the next small bodies in the database, in order."""
    found = InlineBody.objects.filter(sha256__gt=name).order_by("sha256")
    return list(found.values_list("sha256", flat=True)[:limit])
