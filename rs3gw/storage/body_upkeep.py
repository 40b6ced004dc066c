"""Checks, quarantines, deletes and lists bodies, as `replication.repair.healing` decides."""

import hashlib
import os
from collections.abc import Iterable, Iterator
from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from pathlib import Path

from django.conf import settings

from rs3gw.common import database
from rs3gw.common.private_file import sync_directory
from rs3gw.storage import blobs, file_sums, rows, s3_bodies, unused_bodies
from rs3gw.storage.models import InlineBody

AT_ENDPOINT = -1
DIRECTORIES = tuple(f"{number:02x}" for number in range(256))
_IN_UPLOAD = "SELECT 1 FROM storage_uploadpart WHERE sha256 = %s LIMIT 1"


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


def is_used_by_upload(sha256: str) -> bool:
    """Return whether an unfinished upload needs a body; only this node has such a body."""
    return database.fetch_one(_IN_UPLOAD, (sha256,)) is not None


def drop(sha256: str, *, older_than: float) -> bool:
    """Delete this node's copy of a body; return whether it is gone.

    A copy that arrived after `older_than` (Unix seconds) stays: a write may be about to use it.
    """
    is_gone = _drop_file(sha256, older_than=older_than)
    if settings.RS3GW_BODY_ENDPOINT is None:
        return is_gone
    if blobs.file_path(sha256).exists() or is_used_by_upload(sha256):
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
    if not is_old or is_used_by_upload(sha256):
        with suppress(FileNotFoundError):
            unused_bodies.restore_from_trash(trash)
        return False
    # The collector may have put it back in between: then it is simply still there.
    trash.unlink(missing_ok=True)
    return not blobs.file_path(sha256).exists()


def verify_file(sha256: str) -> CheckResult | None:
    """Check a large body against its hash; None if this node does not have it."""
    try:
        file = blobs.file_path(sha256).open("rb", buffering=0)
    except FileNotFoundError:
        chunks = s3_bodies.read_whole(sha256)
        return None if chunks is None else _verify(chunks, sha256, AT_ENDPOINT)
    except OSError as error:
        problem = f"it cannot be opened: {error.strerror}"
        return CheckResult(0, problem, _inode(sha256), is_certain=False)
    with file:
        inode = os.fstat(file.fileno()).st_ino
        return _verify(iter(partial(file.read, file_sums.READ_BYTES), b""), sha256, inode)


def verify_inline(sha256: str) -> CheckResult | None:
    """Check a small body against its hash; None if the database does not have it."""
    data = rows.read_inline_unchecked(sha256)
    return None if data is None else _verify([data], sha256, inode=0)


def _verify(chunks: Iterable[bytes], sha256: str, inode: int) -> CheckResult:
    digest, size_bytes = hashlib.sha256(), 0
    try:
        for chunk in chunks:
            digest.update(chunk)
            size_bytes += len(chunk)
    except OSError as error:
        return CheckResult(
            size_bytes, f"it cannot be read: {error.strerror}", inode, is_certain=False
        )
    is_intact = digest.hexdigest() == sha256
    return CheckResult(size_bytes, "" if is_intact else "its bytes do not match its hash", inode)


def _inode(sha256: str) -> int:
    try:
        return blobs.file_path(sha256).stat().st_ino
    except OSError:
        return 0


def quarantine_directory() -> Path:
    """Return the directory of damaged bodies."""
    return Path(settings.RS3GW_DATA_DIR) / "quarantine"


def quarantine_file(sha256: str, *, inode: int, now_ms: int) -> Path | None:
    """Move a damaged body to the quarantine; return its new path.

    Returns:
        None if the file was deleted or replaced since it was checked.
    """
    target = _quarantine_path(sha256, now_ms)
    if inode == AT_ENDPOINT:
        return target if s3_bodies.quarantine(sha256, target) else None
    source = blobs.file_path(sha256)
    try:
        source.replace(target)
    except FileNotFoundError:
        return None
    if target.stat().st_ino != inode:
        target.replace(source)
        return None
    sync_directory(source.parent)
    return target


def quarantine_inline(sha256: str, *, now_ms: int) -> Path | None:
    """Write a damaged small body into the quarantine; its row is left to the caller."""
    data = rows.read_inline_unchecked(sha256)
    if data is None:
        return None
    target = _quarantine_path(sha256, now_ms)
    target.write_bytes(data)
    return target


def delete_inline(sha256: str) -> None:
    """Delete a small body; runs inside the caller's transaction."""
    InlineBody.objects.filter(sha256=sha256).delete()


def _quarantine_path(sha256: str, now_ms: int) -> Path:
    directory = quarantine_directory()
    directory.mkdir(parents=True, exist_ok=True)
    return directory / f"{sha256}.{now_ms}"


def file_names_after(name: str) -> Iterator[str]:
    """Yield the names of the bodies on disk that come after `name`, in order."""
    root = Path(settings.RS3GW_DATA_DIR) / "blobs"
    for directory in DIRECTORIES:
        if directory < name[:2]:
            continue
        try:
            names = sorted(path.name for path in (root / directory).iterdir())
        except FileNotFoundError:
            continue
        yield from (entry for entry in names if entry > name)


def count_files() -> tuple[int, int]:
    """Return the number of bodies on disk, and their size in bytes."""
    bodies = size_bytes = 0
    root = Path(settings.RS3GW_DATA_DIR) / "blobs"
    for directory in DIRECTORIES:
        with suppress(FileNotFoundError), os.scandir(root / directory) as files:
            for file in files:
                bodies += 1
                with suppress(FileNotFoundError):
                    size_bytes += file.stat().st_size
    return bodies, size_bytes


def inline_names_after(name: str, limit: int) -> list[str]:
    """Return the names of the next small bodies in the database, in order."""
    bodies = InlineBody.objects.filter(sha256__gt=name).order_by("sha256")
    return list(bodies.values_list("sha256", flat=True)[:limit])
