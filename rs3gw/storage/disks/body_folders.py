"""The folders that hold bodies: the data directory, and one on each disk.

All have the same layout. A disk's folder has the disk's ID in its name and is created only once, so
nothing can be written to a disk that was unmounted or swapped.
"""

import contextlib
import errno
import io
import os
import threading
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from enum import Enum, auto
from functools import partial
from pathlib import Path
from typing import Any

from django.conf import settings

from rs3gw.common import clock, path_checks, process_state, write_failures
from rs3gw.common.private_file import sync_directory
from rs3gw.storage.core.disk_states import Disk, DiskState
from rs3gw.storage.core.pieces import HASH_CHARS
from rs3gw.storage.disks import disk_list, disk_priority
from rs3gw.storage.disks.disk_threads import Call, DiskTimeout, threads_of

DATA_DIRECTORY_ID = "data"
PREFIXES = tuple(f"{number:02x}" for number in range(256))
# For first whole copies, and for all other pieces. Release 0.3.0 would delete those in `blobs`.
_FIRST_COPIES, _PIECES = "blobs", "pieces"
DIRECTORIES = (_FIRST_COPIES, _PIECES)
SLOW_SECONDS = 2.0
# Even a busy disk moves this much; larger calls get more time before they count as slow.
BYTES_PER_SECOND_MIN = 10 * 2**20
LISTING_SECONDS = 30.0
READ_ERRORS_MAX = 4
READ_AHEAD_BYTES = 2**20
# When each body of a disk could last not be read.
_read_errors: dict[str, dict[str, float]] = process_state.resettable({})
_slow_waiters = threading.BoundedSemaphore(8)
_WRITE_ERROR_STATES = {
    errno.ENOSPC: DiskState.FULL,
    errno.EDQUOT: DiskState.FULL,
    errno.EROFS: DiskState.READ_ONLY,
    errno.EACCES: DiskState.READ_ONLY,
    errno.EPERM: DiskState.READ_ONLY,
    errno.ENOENT: DiskState.MISSING,
}
# These errors are the process's own.
_NOT_THE_DISK = frozenset({errno.EMFILE, errno.ENFILE, errno.ENOMEM, errno.EFBIG})


class Wait(Enum):
    """How long a caller waits for a slow disk."""

    # For `SLOW_SECONDS`: it has another disk or node to turn to.
    BRIEFLY = auto()
    # Until the timeout, unless several others do: requests must not use up the server's threads.
    IF_FEW = auto()
    FULLY = auto()


def state_after_write_error(error: OSError) -> DiskState | None:
    """Return the state of a disk on which a write has failed; None if the disk is not to blame."""
    if isinstance(error, DiskTimeout) or error.errno in _NOT_THE_DISK:
        return None
    return _WRITE_ERROR_STATES.get(error.errno or 0, DiskState.FAILING)


@dataclass(frozen=True, slots=True)
class Folder:
    """A folder of bodies; `disk` is None for the data directory. Touch its files only in `run`."""

    root: str
    disk: Disk | None = None

    @property
    def id(self) -> str:
        return DATA_DIRECTORY_ID if self.disk is None else self.disk.id

    @property
    def is_working(self) -> bool:
        return self.disk is None or self.disk.is_working

    @property
    def is_readable(self) -> bool:
        return self.disk is None or self.disk.is_readable

    @property
    def incoming(self) -> Path:
        """The directory of bodies that are being received."""
        return Path(self.root, "incoming")

    @property
    def quarantine(self) -> Path:
        """The directory of damaged bodies."""
        return Path(self.root, "quarantine")

    def file_path(self, sha256: str) -> Path:
        return Path(self.file_name(sha256))

    def file_name(self, sha256: str) -> str:
        """Like `file_path`, for the data path, where a `Path` costs too much."""
        directory = _PIECES if len(sha256) > HASH_CHARS else _FIRST_COPIES
        return f"{self.root}/{directory}/{sha256[:2]}/{sha256}"

    def open_file(self, name: str, wait: Wait = Wait.FULLY) -> BodyFile:
        """A file in the trash is still whole, and the collector may be about to put it back."""
        with contextlib.suppress(FileNotFoundError):
            return BodyFile(self, self.file_name(name), wait=wait)
        try:
            return BodyFile(self, self.trash_name(name), wait=wait)
        except FileNotFoundError:
            self.require_mounted()
            raise

    def trash_path(self, sha256: str) -> Path:
        """Return the path of a body in the trash, before its final deletion."""
        return Path(self.trash_name(sha256))

    def trash_name(self, sha256: str) -> str:
        return f"{self.root}/trash/{sha256}"

    def run[T](self, work: Callable[[], T], *, size_bytes: int = 0, wait: Wait = Wait.FULLY) -> T:
        """Do work on this folder's files, and return its result. It must not use the database.

        Args:
            size_bytes: How much it reads, writes or syncs.

        Raises:
            DiskTimeout: The disk is slow or hangs. The work may still be done later.
        """
        if disk_priority.is_background.get():
            with disk_priority.background_turn(self.id, size_bytes):
                return work() if self.disk is None else self._run_in_thread(work, size_bytes, wait)
        began_at = clock.monotonic()
        result = work() if self.disk is None else self._run_in_thread(work, size_bytes, wait)
        seconds = clock.monotonic() - began_at
        if seconds >= disk_priority.WAIT_SECONDS_MIN:
            disk_priority.note_wait(self.id, seconds)
        return result

    def _run_in_thread[T](self, work: Callable[[], T], size_bytes: int, wait: Wait) -> T:
        threads, timeout_seconds = threads_of(self.id), settings.RS3GW_DISK_TIMEOUT_SECONDS
        slow_seconds = min(SLOW_SECONDS, timeout_seconds)
        if threads.late_seconds() < (slow_seconds if wait is Wait.BRIEFLY else timeout_seconds):
            call = threads.submit(work, size_bytes / BYTES_PER_SECOND_MIN)
            if call.wait(slow_seconds):
                return call.result()
            self.report(DiskState.SLOW, f"A request took more than {slow_seconds:g} s.")
            if _wait_longer(call, wait, timeout_seconds):
                return call.result()
        if threads.late_seconds() >= timeout_seconds:
            self.report(DiskState.HANGING, f"It has not answered for {timeout_seconds:g} s.")
        raise DiskTimeout

    def run_later(self, cleanup: Callable[[], object]) -> None:
        """Start work whose result and errors do not matter, without waiting for a disk."""
        with contextlib.suppress(OSError):
            if self.disk is None:
                cleanup()
            else:
                threads_of(self.disk.id).submit(cleanup)

    def report(self, state: DiskState | None, problem: str) -> None:
        if self.disk is not None and state is not None:
            disk_list.report_problem(self.disk.id, state, problem)

    def report_write_error(self, error: OSError) -> None:
        write_failures.suspect()
        self.report(state_after_write_error(error), f"A write failed: {error.strerror}.")

    def report_read_error(self, sha256: str, error: OSError) -> None:
        """One unreadable file is a bad sector; several within a minute are a failing disk."""
        if self.disk is None or state_after_write_error(error) is None:
            return
        now = clock.monotonic()
        recent = {n: at for n, at in _read_errors.get(self.id, {}).items() if now - at < 60}
        _read_errors[self.id] = recent | {sha256: now} if len(recent) < READ_ERRORS_MAX else {}
        if len(recent) >= READ_ERRORS_MAX:
            self.report(DiskState.FAILING, f"Several files cannot be read: {error.strerror}.")

    def require_mounted(self) -> None:
        """Raise `OSError` if the disk is gone, so that its files are not taken for deleted."""
        if self.disk is not None and not path_checks.is_dir(self.root):
            self.report(DiskState.MISSING, "Its folder is gone.")
            raise OSError(errno.ENODEV, "the disk is not mounted")

    def make_directory(self, directory: Path) -> None:
        """Create a directory below the root, but never the root."""
        if path_checks.is_dir(directory):
            return
        if directory.parent != Path(self.root):
            self.make_directory(directory.parent)
        directory.mkdir(exist_ok=True)
        sync_directory(directory.parent)

    def create_in[T](self, directory: str, create: Callable[[], T]) -> T:
        """Create a file in a directory below the root, which is made if that fails without it."""
        try:
            return create()
        except FileNotFoundError:
            self.make_directory(Path(directory))
            return create()

    def list_names(self, directory: str) -> list[str]:
        """Return the sorted names in a directory below the root, such as `trash` or `blobs/0a`."""

        def list_directory() -> list[str]:
            try:
                return sorted(os.listdir(f"{self.root}/{directory}"))  # noqa: PTH208  (only names)
            except FileNotFoundError:
                self.require_mounted()
                return []

        return self.run(list_directory, size_bytes=int(LISTING_SECONDS * BYTES_PER_SECOND_MIN))

    def body_names(self, after: str = "") -> Iterator[str]:
        """Yield the names of the bodies that come after this one, in order."""
        for prefix in PREFIXES:
            if prefix >= after[:2]:
                yield from (name for name in self.list_names(f"blobs/{prefix}") if name > after)

    def stat(self, path: Path | str, wait: Wait = Wait.FULLY) -> os.stat_result | None:
        """Return the status of a file; None if the disk is there, but the file is not."""

        def stat_file() -> os.stat_result | None:
            try:
                return os.stat(path)  # noqa: PTH116  (a `Path` costs too much here)
            except FileNotFoundError:
                self.require_mounted()
                return None

        return self.run(stat_file, wait=wait)


def _wait_longer[T](call: Call[T], wait: Wait, timeout_seconds: float) -> bool:
    if wait is Wait.FULLY:
        return call.wait(timeout_seconds)
    if wait is Wait.BRIEFLY or not _slow_waiters.acquire(blocking=False):
        return False
    try:
        return call.wait(timeout_seconds)
    finally:
        _slow_waiters.release()


class BodyFile(io.FileIO):
    """An open file that knows its folder. Read and write it only in `run`."""

    size_bytes = 0
    has_timed_out = False

    def __init__(
        self, folder: Folder, file: Path | str | int, mode: str = "rb", wait: Wait = Wait.FULLY
    ) -> None:
        self.folder = folder
        self._wait = wait
        self._is_closing = False
        super().__init__(file, mode)

    def run[T](self, work: Callable[[], T], size_bytes: int = 0) -> T:
        try:
            return self.folder.run(work, size_bytes=size_bytes, wait=self._wait)
        except DiskTimeout:
            self.has_timed_out = True
            raise

    def close(self) -> None:
        """Close it without waiting: that can hang too."""
        if not self.closed and not self._is_closing:
            self._is_closing = True
            self.folder.run_later(self.close_now)

    def close_now(self) -> None:
        super().close()

    def __del__(self) -> None:
        """Close a file that was opened after its caller had given up."""
        self.close_now()


class RangeReader(io.RawIOBase):
    """A range of a `BodyFile` as a file that any thread may read; closing it leaves that open."""

    def __init__(self, file: BodyFile, start: int, size_bytes: int) -> None:
        self._file = file
        self._start = start
        self._size_bytes = size_bytes
        self._position = 0
        # Readers take a few KiB at a time, which is too little for a call to a disk's threads.
        self._buffer = memoryview(b"")

    def __len__(self) -> int:
        return self._size_bytes

    def readable(self) -> bool:
        return True

    def seekable(self) -> bool:
        return True

    def tell(self) -> int:
        return self._position

    def seek(self, offset: int, whence: int = os.SEEK_SET) -> int:
        origins = {os.SEEK_SET: 0, os.SEEK_CUR: self._position, os.SEEK_END: self._size_bytes}
        self._position, self._buffer = origins[whence] + offset, memoryview(b"")
        return self._position

    def readinto(self, target: Any) -> int:
        if not self._buffer and self._position < self._size_bytes:
            size_bytes = min(READ_AHEAD_BYTES, self._size_bytes - self._position)
            read = partial(os.pread, self._file.fileno(), size_bytes, self._start + self._position)
            self._buffer = memoryview(self._file.run(read))
        chunk, self._buffer = self._buffer[: len(target)], self._buffer[len(target) :]
        target[: len(chunk)] = chunk
        self._position += len(chunk)
        return len(chunk)


def data_folder() -> Folder:
    return Folder(str(settings.RS3GW_DATA_DIR))


def disk_folder(disk: Disk) -> Folder:
    return Folder(f"{disk.path}/disk-{disk.id}", disk)


def working_folders() -> list[Folder]:
    """Return the data directory, and the folders of all disks that work."""
    return [data_folder(), *(disk_folder(d) for d in disk_list.all_disks() if d.is_working)]
