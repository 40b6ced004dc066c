"""Writes a body to a temporary file, on the disk where it will stay."""

import contextlib
import errno
import os
import secrets
from collections.abc import Sequence
from functools import partial
from pathlib import Path

from rs3gw.common import crowd
from rs3gw.storage.core.block_sums import BlockHasher, BlockSums
from rs3gw.storage.core.disk_choice import order_for_writing
from rs3gw.storage.core.disk_states import DiskState
from rs3gw.storage.disks import abandoned_files, disk_list, disk_reserve, file_sums, writeback
from rs3gw.storage.disks.body_folders import BodyFile, Folder, Wait, data_folder, disk_folder
from rs3gw.storage.disks.disk_threads import DiskTimeout, threads_of
from rs3gw.storage.errors import NO_ROOM_ERRORS

# Each call to a disk's threads carries about this much.
BUFFER_BYTES = 2**20
# A disk with a call that is this late is tried last: it may have begun to hang.
BUSY_SECONDS = 0.25
# Free space is checked once for this much.
CHECK_BYTES = 256 * 1024
_NEW_FILE = os.O_RDWR | os.O_CREAT | os.O_EXCL
_INSIDE = BlockSums(0, ())
Chunk = bytes | bytearray | memoryview


def folders_for_writing(name: str = "") -> list[Folder]:
    """Return the folders to try for a new body, the best first; the same `name` gets the same."""
    disks = disk_list.all_disks()
    if not disks:
        return [data_folder()]
    ordered = order_for_writing(disks, name or secrets.token_hex(8))
    if ordered and threads_of(ordered[0].id).late_seconds() > BUSY_SECONDS:
        ordered.sort(key=lambda disk: threads_of(disk.id).late_seconds() > BUSY_SECONDS)
    return list(map(disk_folder, ordered))


def has_room(size_bytes: int) -> bool:
    """Ask the disks whether one of them takes a body of this size."""
    return _refusal(size_bytes) is None


def is_full(size_bytes: int) -> bool:
    """Return whether no disk takes a body of this size, and not because the disks fail."""
    error = _refusal(size_bytes)
    return error is not None and error.errno in NO_ROOM_ERRORS


def _refusal(size_bytes: int) -> OSError | None:
    failure = None
    for folder in folders_for_writing():
        check = partial(disk_reserve.require_space, folder.root, size_bytes)
        try:
            return folder.run(check, wait=Wait.BRIEFLY)
        except OSError as error:
            failure = error
    return failure or no_disk_error()


def no_disk_error() -> OSError:
    if any(disk.state == DiskState.FULL for disk in disk_list.all_disks()):
        return disk_reserve.disk_full_error()
    return OSError(errno.ENODEV, "no disk of this node takes writes")


class IncomingFile:
    """A temporary file. Until its first bytes are written, a failing disk is replaced by the next.

    All methods but `discard` raise `OSError` if the disk fails.

    Args:
        expected_bytes: The body's size if it is known, to choose a disk that has room.
        stays_cached: False for a copy that nobody is about to read.
        is_coded: A coded piece has its checksums inside. None of it stays in the page cache, so
            that it is read back from the disk.
    """

    def __init__(
        self,
        folders: Sequence[Folder],
        expected_bytes: int = 0,
        *,
        stays_cached: bool = True,
        is_coded: bool = False,
    ) -> None:
        self._is_coded = is_coded
        self._stays_cached = stays_cached
        self._folders = folders
        self.expected_bytes = expected_bytes
        self._file: BodyFile | None = None
        self._buffer: list[Chunk] = []
        self._buffered_bytes = 0
        self._buffer_bytes_max = BUFFER_BYTES if folders and folders[0].disk else 0
        self._summing = BlockHasher()
        self.size_bytes = 0

    def write(self, chunk: Chunk) -> None:
        if not self._is_coded:
            self._summing.update(chunk)
        self._buffer.append(chunk)
        self._buffered_bytes += len(chunk)
        self.size_bytes += len(chunk)
        # `finish` writes a body that comes in one piece, so one call to its disk is enough.
        if len(chunk) == self.size_bytes == self.expected_bytes:
            return
        if self._buffered_bytes > self._buffer_bytes_max or crowd.is_present():
            self._flush(None)

    def finish(self) -> tuple[Folder, Path]:
        """Sync and close the file; return where it is."""
        file = self._flush(_INSIDE if self._is_coded else self._summing.result())
        return file.folder, Path(file.name)

    def discard(self) -> None:
        if self._file is not None:
            self._file.folder.run_later(partial(_remove, self._file))

    def _flush(self, sums: BlockSums | None) -> BodyFile:
        file = self._write_buffer(sums)
        self._buffer, self._buffered_bytes = [], 0
        return file

    def _write_buffer(self, sums: BlockSums | None) -> BodyFile:
        chunks, size_bytes = self._buffer, self.size_bytes if sums else self._buffered_bytes
        if self._file is None:
            self._file = self._create_on_any_disk(chunks, sums)
            return self._file
        try:
            append = partial(_append, self._file, chunks, sums, stays_cached=self._stays_cached)
            self._file.run(append, size_bytes)
        except OSError as error:
            self._file.folder.report_write_error(error)
            raise
        return self._file

    def _create_on_any_disk(self, chunks: list[Chunk], sums: BlockSums | None) -> BodyFile:
        failure = None
        for folder in self._folders:
            # The collector deletes the file of an attempt that ends after its timeout.
            create = partial(_create, folder, self.expected_bytes, chunks, sums)
            wait = Wait.IF_FEW if folder is self._folders[-1] else Wait.BRIEFLY
            try:
                return folder.run(create, wait=wait)
            except OSError as error:
                folder.report_write_error(error)
                failure = failure if isinstance(error, DiskTimeout) and failure else error
        raise failure or no_disk_error()


def _create(
    folder: Folder, expected_bytes: int, chunks: list[Chunk], sums: BlockSums | None
) -> BodyFile:
    if expected_bytes and sums is None:
        disk_reserve.require_space(folder.root, expected_bytes)
    directory = f"{folder.root}/incoming"
    name = f"{directory}/{abandoned_files.new_name()}"
    descriptor = folder.create_in(directory, partial(os.open, name, _NEW_FILE, 0o600))
    file = BodyFile(folder, descriptor, "wb")
    file.name = name
    try:
        _append(file, chunks, sums)
    except OSError:
        _remove(file)
        raise
    return file


def _append(
    file: BodyFile, chunks: list[Chunk], sums: BlockSums | None, *, stays_cached: bool = True
) -> None:
    """Write chunks; with `sums`, they are the last ones."""
    before_bytes = file.tell()
    after_bytes = before_bytes + sum(map(len, chunks))
    # Before the bytes are written, so that they never take the room of the database.
    if sums is not None or before_bytes // CHECK_BYTES != after_bytes // CHECK_BYTES:
        disk_reserve.require_space(file.folder.root, after_bytes - before_bytes)
    for chunk in chunks:
        write_all(file, chunk)
    writeback.start_writeback(file.fileno(), before_bytes, after_bytes)
    if not stays_cached:
        writeback.drop_written_pages(file.fileno(), before_bytes, after_bytes)
    if sums is not None:
        if sums is not _INSIDE:
            file_sums.store_sums(file, sums)
        # A failed sync is never tried again on the same file.
        os.fsync(file.fileno())
        if sums is _INSIDE:
            os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
        file.close_now()


def _remove(file: BodyFile) -> None:
    """Delete a temporary file; if the disk fails, the collector does it later."""
    with contextlib.suppress(OSError):
        Path(file.name).unlink()
    with contextlib.suppress(OSError):
        file.close_now()


def write_all(file: BodyFile, chunk: Chunk) -> None:
    view = memoryview(chunk)
    while view:
        view = view[file.write(view) :]
