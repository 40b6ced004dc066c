"""Assembles a body from spans, which arrive in any order and in any process of this node.

A *body* is the stored bytes of an object, named by their SHA-256, and a *span* is a range of it.
The temporary file has the size of the body, followed by a record of each range that was written.
Nothing is synced before the end, so a loss of power can leave records without their bytes. The
check of the whole body's hash then fails, and the body is sent again.

Writers share a lock on the file. The file is checked and renamed under an exclusive lock, so nobody
can change a body after its check.

A paired region that sends spans has a file of its own, and fills that file even if the body is here
already. So a body that passes the check proves that the sending region has all its bytes.
"""

import errno
import fcntl
import hashlib
import os
import struct
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager, suppress
from functools import partial
from pathlib import Path
from typing import NamedTuple, Protocol

from rs3gw.common import clock, file_locks, path_checks
from rs3gw.storage.core.block_sums import BlockHasher
from rs3gw.storage.core.byte_ranges import ByteRange, gaps
from rs3gw.storage.core.disk_choice import order_for_writing
from rs3gw.storage.disks import blobs, disk_list, disk_reserve, file_sums, shown_bodies, writeback
from rs3gw.storage.disks.body_folders import BodyFile, Folder, Wait, data_folder, disk_folder
from rs3gw.storage.disks.body_locations import Body
from rs3gw.storage.disks.incoming_files import no_disk_error, write_all
from rs3gw.storage.errors import BodyBusy, BodyMismatch, BodyStoreDown, StorageFull

READ_BYTES = 256 * 1024
LOCK_SECONDS_MAX = 5.0
LOCK_POLL_SECONDS = 0.02
RECORDS_MAX = 2**20
_RECORD = struct.Struct("<QQ")


class Destination(Protocol):
    """Stores a complete body in another form than one whole copy here, such as in pieces.

    The temporary file is deleted afterwards, and so never needs to be synced.
    """

    @property
    def is_stored(self) -> Callable[[Body], bool]: ...

    def store(self, body: Body, chunks: Iterable[bytes]) -> None:
        """Store a body; raise `BodyMismatch` if the bytes have another hash."""


class _Partial(NamedTuple):
    """A body that arrives in spans; `sent_by` is the paired region that pushes it, or ""."""

    sha256: str
    size_bytes: int
    sent_by: str


def missing_ranges(bodies: Iterable[Body], sent_by: str = "") -> dict[str, list[ByteRange]]:
    """Return the ranges that are still missing, by hash, for the bodies that have spans here."""
    partials = (_Partial(*body, sent_by) for body in bodies)
    by_name, found = {_file_name(body): body for body in partials}, set[str]()
    for folder in _folders_for("") if by_name else ():
        with suppress(OSError):
            found.update(folder.run(partial(os.listdir, folder.incoming), wait=Wait.BRIEFLY))
    missing = {}
    for body in (by_name[name] for name in found.intersection(by_name)):
        with suppress(OSError):
            if begun := _find(body):
                missing[body[0]] = begun.run(partial(_read_gaps, begun, body), wait=Wait.BRIEFLY)
    return missing


def write_span(
    body: Body,
    start: int,
    chunks: Iterable[bytes],
    destination: Destination | None = None,
    sent_by: str = "",
) -> None:
    """Write bytes from `start` on, which must end within the body; do nothing if it is complete.

    If `chunks` raises an error, the bytes so far are kept.

    Raises:
        BodyBusy: The body is being checked.
        StorageFull: The disk is full or fails.
    """
    arriving = _Partial(*body, sent_by)
    with _locked_file(arriving, fcntl.LOCK_SH, LOCK_SECONDS_MAX, destination) as file:
        if file is None:
            return
        end = start
        try:
            for chunk in chunks:
                file.run(partial(_write_at, file, end, chunk, is_kept=destination is None))
                end += len(chunk)
        finally:
            if end > start and not file.has_timed_out:
                file.run(partial(_record, file, start, end))


def finish(
    body: Body, destination: Destination | None = None, sent_by: str = "", *, waits: bool = True
) -> bool:
    """Check and install a body if all its spans are here; return whether this node has it now.

    Raises:
        BodyBusy: Others still write or check it; at once unless it `waits`.
        BodyMismatch: The bytes are not those of the hash, and were deleted.
        StorageFull: The disk is full or fails.
        BodyStoreDown: It belongs to an S3 endpoint that does not take it; the spans are kept.
    """
    arriving, seconds_max = _Partial(*body, sent_by), LOCK_SECONDS_MAX if waits else 0.0
    if _find(arriving) is None:
        return _is_installed(arriving, destination)
    with _locked_file(arriving, fcntl.LOCK_EX, seconds_max, destination) as file:
        if file is None:
            return True
        if file.run(partial(_read_gaps, file.folder, arriving)):
            return False
        if destination is None:
            _install(file, arriving)
        else:
            _pass_on(file, arriving, destination)
        if sent_by:
            shown_bodies.add(sent_by, arriving.sha256)
        return True


def _read(file: BodyFile, size_bytes: int) -> Iterator[bytes]:
    for start in range(0, size_bytes, READ_BYTES):
        length = min(READ_BYTES, size_bytes - start)
        yield file.run(partial(os.pread, file.fileno(), length, start))


def _pass_on(file: BodyFile, body: _Partial, destination: Destination) -> None:
    """Hand a complete body to a destination, and delete its temporary file.

    The file is also deleted if its hash is wrong, but it is kept if the destination is full or
    fails.
    """
    try:
        destination.store((body.sha256, body.size_bytes), _read(file, body.size_bytes))
    except BodyMismatch:
        file.run(_path(file.folder, body).unlink)
        raise
    file.run(_path(file.folder, body).unlink)


def _install(file: BodyFile, body: _Partial) -> None:
    """Check the hash of a complete body, and make its temporary file this node's copy."""
    sha256, size_bytes, path = body.sha256, body.size_bytes, _path(file.folder, body)
    digest, summing = hashlib.sha256(), BlockHasher()
    for chunk in _read(file, size_bytes):
        digest.update(chunk)
        summing.update(chunk)
    if digest.hexdigest() != sha256:
        file.run(path.unlink)
        raise BodyMismatch
    file.run(partial(file.truncate, size_bytes))
    file.run(partial(file_sums.store_sums, file, summing.result()))
    file.run(partial(os.fsync, file.fileno()), size_bytes)
    try:
        blobs.install_file(file.folder, path, sha256)
    except BodyStoreDown:
        file.run(partial(_record, file, 0, size_bytes))
        raise


@contextmanager
def _locked_file(
    body: _Partial, kind: int, seconds_max: float, destination: Destination | None
) -> Iterator[BodyFile | None]:
    """Yield the file of a body's spans; None if the body is installed already."""
    file = None
    try:
        file = _wait_for_lock(body, kind, seconds_max, destination)
        yield file
    except ConnectionError, TimeoutError:
        raise
    except OSError as error:
        if file is not None and not file.has_timed_out:
            file.folder.report_write_error(error)
            # After a failed write, the page cache may show bytes that the disk does not have.
            file.folder.run_later(_path(file.folder, body).unlink)
        raise StorageFull.because("The body cannot be written", error) from error
    finally:
        if file is not None and file.has_timed_out:
            file.close()
        elif file is not None:
            # The next step needs the lock to be free.
            with suppress(OSError):
                file.run(file.close_now)


def _is_installed(body: _Partial, destination: Destination | None) -> bool:
    """Return whether a body is stored already, so that no further spans are needed.

    Only the disk that the table of files names for the body is asked.
    """
    if body.sent_by and not shown_bodies.renew(body.sent_by, body.sha256):
        return False
    if destination is not None:
        return _find(body) is None and destination.is_stored((body.sha256, body.size_bytes))
    return blobs.confirmed_size(body.sha256) == body.size_bytes


def _wait_for_lock(
    body: _Partial, kind: int, seconds_max: float, destination: Destination | None
) -> BodyFile | None:
    deadline = clock.monotonic() + seconds_max
    while not _is_installed(body, destination):
        if file := _open_on_any_disk(body, kind):
            return file
        if clock.monotonic() >= deadline:
            raise BodyBusy
        clock.sleep(LOCK_POLL_SECONDS)
    return None


def _open_on_any_disk(body: _Partial, kind: int) -> BodyFile | None:
    folders, failure = _folders_for(body.sha256), None
    if len(folders) > 1 and (begun := _find(body)):
        folders.insert(0, begun)
    for folder in folders:
        wait = Wait.IF_FEW if folder is folders[-1] else Wait.BRIEFLY
        try:
            return folder.run(partial(_open, folder, body, kind), wait=wait)
        except OSError as error:
            folder.report_write_error(error)
            failure = error
    raise failure or no_disk_error()


def _folders_for(sha256: str) -> list[Folder]:
    """In the same order for all processes, so that they go on with the same file."""
    disks = disk_list.all_disks()
    return list(map(disk_folder, order_for_writing(disks, sha256))) if disks else [data_folder()]


def _find(body: _Partial) -> Folder | None:
    """Return the folder with the spans. Once there are any, it is usually the first one asked."""
    return next((one for one in _folders_for(body.sha256) if _has_file(one, body)), None)


def _has_file(folder: Folder, body: _Partial) -> bool:
    with suppress(OSError):
        return folder.stat(_path(folder, body), Wait.BRIEFLY) is not None
    return False


def _open(folder: Folder, body: _Partial, kind: int) -> BodyFile | None:
    """Open or create the file, and lock it; return None if that has to be tried again."""
    path, size_bytes = _path(folder, body), body.size_bytes
    folder.make_directory(folder.incoming)
    try:
        if kind == fcntl.LOCK_SH:
            disk_reserve.require_space(folder.root, 0 if path_checks.exists(path) else size_bytes)
    except OSError as error:
        if error.errno == errno.ENOSPC:
            path.unlink(missing_ok=True)
        raise
    file = BodyFile(folder, os.open(path, os.O_RDWR | os.O_CREAT, 0o600), "r+b")
    with suppress(FileNotFoundError):
        is_locked = file_locks.try_flock(file, kind)
        status = os.fstat(file.fileno())
        if is_locked and status.st_ino == path.stat().st_ino:
            if status.st_size < size_bytes:
                # Unlike `truncate`, this never cuts off the records of a faster writer.
                os.posix_fallocate(file.fileno(), size_bytes - 1, 1)
            return file
    file.close_now()
    return None


def _write_at(file: BodyFile, start: int, chunk: bytes, *, is_kept: bool) -> None:
    """Write a chunk at an offset. If the file will be kept, start to flush the chunk to disk."""
    file.seek(start)
    write_all(file, chunk)
    if is_kept:
        writeback.start_writeback(file.fileno(), start, start + len(chunk))


def _record(file: BodyFile, start: int, end: int) -> None:
    fcntl.fcntl(file, fcntl.F_SETFL, os.O_APPEND)
    write_all(file, _RECORD.pack(start, end))


def _read_gaps(folder: Folder, body: _Partial) -> list[ByteRange]:
    """Return the ranges of a body that the records in its temporary file do not cover."""
    size_bytes = body.size_bytes
    with _path(folder, body).open("rb", buffering=0) as file:
        count = max(0, os.fstat(file.fileno()).st_size - size_bytes) // _RECORD.size
        records = os.pread(file.fileno(), min(count, RECORDS_MAX) * _RECORD.size, size_bytes)
    return gaps(_RECORD.iter_unpack(records), size_bytes)


def _file_name(body: _Partial) -> str:
    name = f"pieces-{body.sha256}-{body.size_bytes}"
    return f"{name}-{shown_bodies.name_digest(body.sent_by)}" if body.sent_by else name


def _path(folder: Folder, body: _Partial) -> Path:
    return folder.incoming / _file_name(body)
