"""Stores bodies on this node's disks, as immutable files that are named by their SHA-256.

A *body* is the stored bytes of an object, or of one part of an object.

The node writes a body to a temporary file, syncs it, renames it and syncs the directory, all before
a row refers to it. So a crash leaves at most an unused file, which the collector deletes. A body is
written again even if it exists: that renews the file's age, so the collector cannot delete it
before the commit.
"""

import contextlib
import errno
import hashlib
import operator
import os
import secrets
from collections import deque
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path

from django.conf import settings

from rs3gw.common import clock, database
from rs3gw.common.private_file import sync_directory
from rs3gw.storage import rows
from rs3gw.storage.core import encrypted_bodies, pieces
from rs3gw.storage.core.checksums import Digests
from rs3gw.storage.core.disk_states import DiskUse
from rs3gw.storage.disks import (
    body_locations,
    disk_list,
    disk_reserve,
    file_marks,
    file_sums,
    parallel_digests,
    piece_files,
    s3_bodies,
)
from rs3gw.storage.disks.body_folders import BodyFile, Folder, Wait
from rs3gw.storage.disks.body_locations import ENDPOINT_ID
from rs3gw.storage.disks.disk_threads import DiskTimeout
from rs3gw.storage.disks.incoming_files import (
    IncomingFile,
    folders_for_writing,
    no_disk_error,
)
from rs3gw.storage.errors import BodyStoreDown, DiskUnavailable, EntityTooLarge, StorageFull

EMPTY_SHA256 = hashlib.sha256(b"").hexdigest()
Sink = Callable[[Iterator[bytes]], None]
# The disk and the size of an installed file whose row is left to the caller.
Unrecorded = tuple[str, int] | None


@dataclass(slots=True)
class StagedBody:
    """A body that has arrived completely, and that no row refers to yet.

    Either `inline` holds its bytes, or `temporary` is its synced file in `folder`.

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
    folder: Folder | None = None
    _unrecorded: Unrecorded = field(default=None, init=False)
    _is_recorded: bool = field(default=False, init=False)

    def install(self, *, records_later: bool = False) -> None:
        """Move the body into place; call this before a row refers to it.

        Args:
            records_later: The caller saves a commit. It calls `record_disk` in its transaction,
                and `ensure_recorded` afterwards, also after an error.

        Raises:
            StorageFull: The disk is full or fails. The body is thrown away.
            BodyStoreDown: It belongs to an S3 endpoint that has not confirmed it; it is discarded.
        """
        if self.temporary is None or self.folder is None:
            return
        try:
            self._unrecorded = install_file(
                self.folder, self.temporary, self.sha256_hex, records_later=records_later
            )
        except BodyStoreDown, StorageFull:
            self.discard()
            raise
        except OSError as error:
            self.discard()
            raise StorageFull.because("The body cannot be moved into place", error) from error
        self.temporary = None

    def record_disk(self) -> None:
        """Record the disk of the body, if `install` has left that to the caller's transaction."""
        if self._unrecorded is None:
            return
        disk_id, size_bytes = self._unrecorded
        if body_locations.record_first(disk_id, self.sha256_hex, size_bytes):
            database.thread_connection().on_commit(self._mark_recorded)

    def _mark_recorded(self) -> None:
        self._is_recorded = True

    def ensure_recorded(self) -> None:
        """Leave no file without a row, which only the scrub would find."""
        if self._unrecorded is None or self._is_recorded:
            return
        disk_id, size_bytes = self._unrecorded
        with body_locations.if_possible():
            recorded_id = body_locations.row_of(self.sha256_hex)[0]
            if not recorded_id:
                body_locations.record_found(disk_id, [(self.sha256_hex, size_bytes)])
            elif (
                recorded_id != disk_id
                and body_locations.confirm(self.sha256_hex) == size_bytes
                and recorded_id in body_locations.working_ids()
            ):
                # The same bytes have arrived on two disks at once.
                _delete_former_copy(disk_id, self.sha256_hex)

    def discard(self) -> None:
        """Delete the staged body; does nothing once it was installed."""
        if self.temporary is not None and self.folder is not None:
            # If the disk fails, the collector does it later.
            self.folder.run_later(self.temporary.unlink)
            self.temporary = None


# Stores a large body: its hashed beginning, the rest, their digests and the largest allowed size.
_Store = Callable[[list[bytes], Iterator[bytes], Digests, int], StagedBody]


def stage(
    chunks: Iterable[bytes],
    *,
    algorithms: Collection[str] = (),
    key: bytes | None = None,
    expected_bytes: int = 0,
    sink: Sink | None = None,
) -> StagedBody:
    """Receive a body in one pass, hashing while it is written.

    Args:
        chunks: The bytes, in any sizes; an error they raise discards the body.
        algorithms: Checksums to compute besides MD5 and SHA-256.
        key: 32 bytes to encrypt the body with; None stores it as it is.
        expected_bytes: Its size if that is known, to choose a disk that has room for it.
        sink: Takes the bytes of a body that is not small, in place of a temporary file.

    Raises:
        EntityTooLarge: The body exceeds RS3GW_OBJECT_SIZE_MAX.
        StorageFull: The disk is full or fails.
    """
    digests = Digests(algorithms)

    def new_file() -> IncomingFile:
        return IncomingFile(folders_for_writing(), expected_bytes)

    store = (
        partial(_stage_in_sink, sink, expected_bytes) if sink else partial(_stage_file, new_file)
    )
    if key is None:
        return _stage(chunks, digests, settings.RS3GW_OBJECT_SIZE_MAX_BYTES, store)
    salt = secrets.token_bytes(encrypted_bodies.SALT_BYTES)
    with contextlib.closing(parallel_digests.hashed(chunks, digests, expected_bytes)) as hashed:
        encrypted = encrypted_bodies.encrypt_stream(_limit_size(hashed, digests), key, salt)
        body = _stage_as_stored(encrypted, store)
    body.size_bytes, body.md5_hex, body.plain_sha256_hex, body.checksums = digests.finish()
    return body


def stage_raw(
    chunks: Iterable[bytes],
    *,
    expected_bytes: int = 0,
    stays_cached: bool = False,
    sink: Sink | None = None,
) -> StagedBody:
    """Receive a body as a node stores it, encrypted or not; nothing but its name is computed.

    Args:
        stays_cached: Keep a large body in the page cache, because it is about to be read.
        sink: As in `stage`.

    Raises:
        EntityTooLarge: No body of RS3GW_OBJECT_SIZE_MAX is so large, even when it is encrypted.
        StorageFull: The disk is full or fails.
    """

    def new_file() -> IncomingFile:
        return IncomingFile(folders_for_writing(), expected_bytes, stays_cached=stays_cached)

    if sink:
        return _stage_as_stored(chunks, partial(_stage_in_sink, sink, expected_bytes))
    return _stage_as_stored(chunks, partial(_stage_file, new_file))


def _stage_as_stored(chunks: Iterable[bytes], store: _Store) -> StagedBody:
    size_max_bytes = encrypted_bodies.encrypted_size(settings.RS3GW_OBJECT_SIZE_MAX_BYTES)
    return _stage(chunks, Digests(also=["sha256"]), size_max_bytes, store)


def _limit_size(chunks: Iterable[bytes], digests: Digests) -> Iterator[bytes]:
    for chunk in chunks:
        if digests.size_bytes > settings.RS3GW_OBJECT_SIZE_MAX_BYTES:
            raise EntityTooLarge
        yield chunk


def _stage(
    chunks: Iterable[bytes],
    digests: Digests,
    size_max_bytes: int,
    store: _Store,
) -> StagedBody:
    # In a list, so that `_stage_file` can free it. Adding to empty bytes copies nothing.
    head = [b""]
    iterator = iter(chunks)
    for chunk in iterator:
        digests.update(chunk)
        head[0] += chunk
        if digests.size_bytes > settings.RS3GW_INLINE_BODY_MAX_BYTES:
            # The rest may take long to arrive.
            del chunk
            return store(head, iterator, digests, size_max_bytes)
    if not disk_reserve.has_database_space(int(clock.monotonic() * 10)):
        raise StorageFull.because("The body cannot be written", disk_reserve.disk_full_error())
    return StagedBody(*digests.finish(), inline=head[0])


def _stage_in_sink(
    sink: Sink,
    expected_bytes: int,
    head: list[bytes],
    rest: Iterator[bytes],
    digests: Digests,
    size_max_bytes: int,
) -> StagedBody:
    def chunks() -> Iterator[bytes]:
        yield head.pop()
        for chunk in hashed:
            if digests.size_bytes > size_max_bytes:
                raise EntityTooLarge
            yield chunk
            del chunk

    with contextlib.closing(parallel_digests.hashed(rest, digests, expected_bytes)) as hashed:
        sink(chunks())
    return StagedBody(*digests.finish())


def _stage_file(
    new_file: Callable[[], IncomingFile],
    head: list[bytes],
    rest: Iterator[bytes],
    digests: Digests,
    size_max_bytes: int,
) -> StagedBody:
    file = new_file()
    try:
        file.write(head.pop())
        with contextlib.closing(
            parallel_digests.hashed(rest, digests, file.expected_bytes)
        ) as hashed:
            for chunk in hashed:
                file.write(chunk)
                del chunk
                if file.size_bytes > size_max_bytes:
                    raise EntityTooLarge
        folder, temporary = file.finish()
    except OSError as error:
        file.discard()
        if isinstance(error, ConnectionError | TimeoutError):
            raise
        raise StorageFull.because("The body cannot be written", error) from error
    except BaseException:
        file.discard()
        raise
    return StagedBody(*digests.finish(), temporary=temporary, folder=folder)


def install_file(
    folder: Folder, temporary: Path, sha256: str, *, records_later: bool = False
) -> Unrecorded:
    """Move a synced file to where the body with this hash belongs.

    Raises:
        BodyStoreDown: It belongs to an S3 endpoint that has not confirmed it; the file stays.
    """
    if settings.RS3GW_BODY_STORE == "s3":
        size_bytes = folder.run(temporary.stat, wait=Wait.IF_FEW).st_size
        if s3_bodies.upload(sha256, folder, temporary):
            # The body is safe, so a disk that hangs now must not fail the write.
            with contextlib.suppress(DiskTimeout):
                folder.run(temporary.unlink, wait=Wait.BRIEFLY)
            if records_later and _is_only_copy(ENDPOINT_ID, sha256):
                return ENDPOINT_ID, size_bytes
            _delete_former_copy(body_locations.record(ENDPOINT_ID, sha256, size_bytes), sha256)
            return None
    if records_later and _takes_writes(folder) and _is_only_copy(folder.id, sha256):
        return folder.id, move_into_place(folder, temporary, sha256)
    install_on_disk(folder, temporary, _name_of_copy(folder, sha256))
    return None


def _name_of_copy(folder: Folder, sha256: str) -> str:
    """Bytes that come again must not take the first copy to the disk of a further one."""
    files = body_locations.files_of([sha256]).get(sha256, {}) if folder.disk else {}
    here = [piece for piece, disk_id in files.items() if piece.k == 1 and disk_id == folder.id]
    if not here or files.get(pieces.WHOLE) not in body_locations.working_ids():
        return sha256
    reset_age(sha256)
    with contextlib.suppress(OSError):
        # The first copy may be lost, or in the trash.
        if body_locations.confirm(sha256, searches=False) is None:
            return sha256
    return min(here).file_name(sha256)


def _is_only_copy(disk_id: str, sha256: str) -> bool:
    has_one_place = settings.RS3GW_BODY_ENDPOINT is None and not disk_list.all_disks()
    return has_one_place or body_locations.row_of(sha256)[0] in {"", disk_id}


def _takes_writes(folder: Folder) -> bool:
    return folder.disk is None or bool((disk := disk_list.find(folder.id)) and disk.takes_writes)


def _delete_former_copy(disk_id: str, sha256: str) -> None:
    if folder := body_locations.folder_of(disk_id):
        body_locations.delete_spare_copy(folder, sha256)


def install_on_disk(folder: Folder, temporary: Path, sha256: str) -> None:
    """Like `install_file`, but never at the S3 endpoint. A copy on another disk is deleted."""
    if folder.disk is not None:
        disk = disk_list.find(folder.id)
        if disk is None or not disk.is_readable:
            raise no_disk_error()
        if disk.use == DiskUse.DRAINED or not disk.is_working:
            # The disk was drained, or has failed, while the body arrived.
            source, arrived = folder, temporary
            file = source.run(partial(BodyFile, source, arrived))
            folder, temporary = copy_file(file, sha256, folders_for_writing())
            source.run_later(arrived.unlink)
    mark = file_marks.mark_for(folder.id, sha256)
    with body_locations.BodyLock(folder, sha256):
        mark.create()
        body_locations.mark_former_copy(sha256, body_locations.row_of(sha256)[0], folder.id)
        size_bytes = move_into_place(folder, temporary, sha256)
        before_id = body_locations.record(folder.id, sha256, size_bytes)
        mark.remove()
    if before_id not in {"", folder.id}:
        _delete_former_copy(before_id, sha256)


def copy_file(
    file: BodyFile,
    sha256: str,
    folders: Sequence[Folder],
    paced: Callable[[Iterator[bytes]], Iterable[bytes]] = iter,
) -> tuple[Folder, Path]:
    """Copy the open file of a body to one of these folders, and close it; return the synced copy.

    Raises:
        OSError: The file is damaged or cannot be read.
        StorageFull: None of the folders takes it.
    """
    with file:
        size_bytes = file.run(partial(os.fstat, file.fileno())).st_size
        if not size_bytes:
            raise OSError(errno.EIO, "it is empty")
        if is_coded := pieces.is_coded(sha256):
            chunks = piece_files.read_checked(file, sha256, size_bytes, file.run)
        else:
            chunks = file_sums.read_range(file, sha256, 0, size_bytes)
        copy = IncomingFile(folders, size_bytes, stays_cached=False, is_coded=is_coded)
        try:
            for chunk in paced(chunks):
                with _write_errors_as_full():
                    copy.write(chunk)
            with _write_errors_as_full():
                return copy.finish()
        except BaseException:
            copy.discard()
            raise


@contextlib.contextmanager
def _write_errors_as_full() -> Iterator[None]:
    try:
        yield
    except OSError as error:
        raise StorageFull(f"No other disk takes it: {error.strerror}.") from error


def move_into_place(folder: Folder, temporary: Path, sha256: str) -> int:
    """Rename a synced file durably, without recording its disk; return its size in bytes."""
    try:
        return folder.run(partial(move_here, folder, temporary, sha256))
    except FileNotFoundError:
        raise
    except OSError as error:
        folder.report_write_error(error)
        raise


def move_here(folder: Folder, temporary: Path, sha256: str) -> int:
    """Rename a synced file durably to its final name, and return its size in bytes.

    This is `move_into_place` for a caller that already runs in the disk's thread (`Folder.run`).
    """
    target, size_bytes = folder.file_name(sha256), temporary.stat().st_size
    directory = target.rpartition("/")[0]
    folder.create_in(directory, partial(os.replace, temporary, target))
    sync_directory(directory)
    return size_bytes


def file_path(sha256: str) -> Path:
    """Return where the file of a body is, if this node has it."""
    return body_locations.locate(sha256).file_path(sha256)


def open_checked(
    sha256: str,
    size_bytes: int | None,
    start: int = 0,
    *,
    verify_bytes: int = 0,
    wait: Wait = Wait.IF_FEW,
) -> tuple[BodyFile | None, str]:
    """Open the file of a body that must have this size, and be readable from `start`.

    Args:
        size_bytes: None for any size.
        verify_bytes: How many bytes from `start` to compare with their checksums.

    Returns:
        The file or None, and the problem if the file exists but is damaged.

    Raises:
        DiskUnavailable: Its disk is slow, hangs or is missing.
    """
    folder, tried = body_locations.locate(sha256), ""
    # The body may move to another disk between the lookup and the read.
    while folder.id != tried:
        if folder.disk is not None and folder.disk.use == DiskUse.REPLACED:
            break
        if not folder.is_readable:
            raise DiskUnavailable
        work = partial(_open_checked, folder, sha256, size_bytes, (start, verify_bytes), wait)
        try:
            file, problem = folder.run(work, size_bytes=verify_bytes, wait=wait)
        except OSError as error:
            raise DiskUnavailable from error
        if file is not None or problem:
            return file, problem
        if body_locations.row_of(sha256)[0] == folder.id:
            with body_locations.if_possible():
                body_locations.confirm(sha256)
        folder, tried = body_locations.locate(sha256), folder.id
    return None, ""


def _open_checked(
    folder: Folder, sha256: str, size_bytes: int | None, span: tuple[int, int], wait: Wait
) -> tuple[BodyFile | None, str]:
    file = None
    try:
        file = folder.open_file(sha256, wait)
        file.size_bytes = os.fstat(file.fileno()).st_size
        problem = f"its file has {file.size_bytes} bytes instead of {size_bytes}"
        if size_bytes in {None, file.size_bytes}:
            # Find a failing disk now, while the caller can still use another copy.
            os.pread(file.fileno(), 1, span[0])
            if span[1] and pieces.is_coded(sha256):
                deque(piece_files.read_checked(file, sha256, file.size_bytes, operator.call), 0)
            elif span[1]:
                file_sums.verify_range_here(file, sha256, *span)
            return file, ""
    except FileNotFoundError:
        return None, ""
    except OSError as error:
        if file is None and error.errno == errno.ENODEV:
            raise
        problem = f"its file cannot be read: {error.strerror}"
        folder.report_read_error(sha256, error)
    if file is not None:
        file.close_now()
    return None, problem


def file_status(sha256: str) -> os.stat_result | None:
    """Return the status of a body's file; None without one, or if its disk has failed."""
    folder, tried = body_locations.locate(sha256), ""
    while folder.id != tried and folder.is_working:
        try:
            status = folder.stat(folder.file_name(sha256), Wait.IF_FEW)
        except OSError:
            if folder.disk is None:
                raise
            return None
        if status is not None:
            return status
        folder, tried = body_locations.locate(sha256), folder.id
    return None


def confirmed_size(sha256: str) -> int | None:
    """Like `body_locations.confirm`, also for small bodies; None if the disk does not answer."""
    if sha256 == EMPTY_SHA256:
        return 0
    if (inline := rows.read_inline(sha256)) is not None:
        return len(inline)
    with contextlib.suppress(OSError):
        return body_locations.confirm(sha256, searches=False)
    return None


def is_on_disk(sha256: str) -> bool:
    return confirmed_size(sha256) is not None


def reset_age(sha256: str) -> None:
    """Reset the age of a body, so that the collector keeps it for another grace period."""
    folder = body_locations.locate(sha256)
    if folder.is_working:
        with contextlib.suppress(FileNotFoundError if folder.disk is None else OSError):
            folder.run(partial(os.utime, folder.file_path(sha256)), wait=Wait.BRIEFLY)
    s3_bodies.reset_age(sha256)


@dataclass(frozen=True, slots=True)
class LocalBody:
    """A locally readable body; `read` it or `close` it.

    With neither `file` nor `inline`, it is at the node's S3 endpoint.
    """

    sha256: str
    size_bytes: int
    file: BodyFile | None = None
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
        DiskUnavailable: Its disk is slow, hangs or is missing.
    """
    file, problem = open_checked(sha256, None)
    if problem:
        raise DiskUnavailable
    if file is not None:
        return LocalBody(sha256, file.size_bytes, file=file)
    inline = rows.read_inline(sha256)
    if inline is not None:
        return LocalBody(sha256, len(inline), inline=inline)
    size_bytes = s3_bodies.size_of(sha256)
    return None if size_bytes is None else LocalBody(sha256, size_bytes)
