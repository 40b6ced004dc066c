"""Syncs SQLite's write-ahead log after a commit, so that the next commit need not wait for it.

Other connections see such a commit before it is on the disk. So commits are numbered in a small
file that all processes map, and a reader that passes data on first waits for the sync.
"""

import ctypes
import fcntl
import mmap
import os
import threading
from functools import partial

from django.db import OperationalError

from rs3gw.common import path_checks
from rs3gw.common.sqlite import wal_index

WAIT_SECONDS_MAX = 60.0
REWRITE_BYTES = 2**20
# The numbers in the file: the last commit that was begun, written and synced; the last sync that
# was begun and ended; whether a sync has failed; and the `wal_index.checksum` before the last one.
BEGUN, WRITTEN, SYNCED, SYNCS_BEGUN, SYNCS_ENDED, HAS_FAILED, SYNCED_CHECKSUM = range(7)
FILE_BYTES = 64


class WalSync:
    def __init__(self, database: str) -> None:
        # SQLite follows a symbolic link, and keeps the log beside its target.
        self._database, self._wal_path = database, f"{os.path.realpath(database)}-wal"
        self._wal: int | None = None
        self._lock = threading.Lock()
        try:
            self._file = os.open(f"{database}.sync", os.O_RDWR | os.O_CREAT, 0o600)
            if os.fstat(self._file).st_size < FILE_BYTES:
                os.posix_fallocate(self._file, 0, FILE_BYTES)
        except OSError as error:
            raise OperationalError(f"{database}.sync cannot be opened: {error}") from error
        memory = mmap.mmap(self._file, FILE_BYTES)
        self.numbers = memoryview(memory).cast("q")
        # The first store into a clean page waits for the disk. Python would hold the GIL meanwhile,
        # and a disk that hangs would stop the whole process. This stores a spare byte without it.
        spare = ctypes.addressof(ctypes.c_char.from_buffer(memory, FILE_BYTES - 1))
        self.make_writable = partial(ctypes.memset, spare, 0, 1)

    def sync(self, commit: int, *, may_repair: bool = False) -> None:
        """Return when the commits up to this one are on the disk, as far as they can be read.

        Args:
            may_repair: The caller holds the writer lock.

        Raises:
            OperationalError: The disk fails or hangs.
        """
        numbers = self.numbers
        syncs_before = numbers[SYNCS_BEGUN]
        if not self._lock.acquire(timeout=WAIT_SECONDS_MAX):
            raise OperationalError(f"the disk has not synced {self._wal_path} for a minute")
        try:
            if numbers[SYNCED] >= commit and not may_repair:
                return
            fcntl.flock(self._file, fcntl.LOCK_EX)
            try:
                if numbers[HAS_FAILED] and not may_repair:
                    raise OperationalError(f"the disk has failed to sync {self._wal_path}")
                is_done = numbers[SYNCED] >= commit or numbers[SYNCS_ENDED] > syncs_before
                if numbers[HAS_FAILED] or not is_done:
                    self._sync_now()
            finally:
                fcntl.flock(self._file, fcntl.LOCK_UN)
        finally:
            self._lock.release()

    def sync_all(self) -> None:
        """Sync the log up to the last commit of any process, unless that is synced already.

        Unlike `sync`, this also covers the worker's commits, which get no numbers.
        """
        checksum = wal_index.checksum(self._database)
        if not checksum or checksum != self.numbers[SYNCED_CHECKSUM]:
            self.sync(self.numbers[BEGUN] + 1)

    def _sync_now(self) -> None:
        numbers = self.numbers
        self.make_writable()
        numbers[SYNCS_BEGUN] += 1
        written, checksum = numbers[WRITTEN], wal_index.checksum(self._database)
        try:
            if (wal := self._open_wal()) is not None:
                if numbers[HAS_FAILED]:
                    _rewrite_file_in_place(wal)
                os.fdatasync(wal)
        except OSError as error:
            numbers[HAS_FAILED] = True
            raise OperationalError(f"the disk cannot sync {self._wal_path}: {error}") from error
        self.make_writable()
        numbers[SYNCED], numbers[SYNCS_ENDED] = written, numbers[SYNCS_BEGUN]
        numbers[HAS_FAILED], numbers[SYNCED_CHECKSUM] = False, checksum

    def _open_wal(self) -> int | None:
        """Keep the log open: Linux reports a failed write only to files that were open by then."""
        if self._wal is not None and not os.fstat(self._wal).st_nlink:
            os.close(self._wal)
            self._wal = None
        if self._wal is None:
            try:
                self._wal = os.open(self._wal_path, os.O_RDWR)
            except FileNotFoundError:
                if self._is_open_somewhere():
                    raise
                # The last connection has moved the log into the database, and synced that.
                return None
        return self._wal

    def _is_open_somewhere(self) -> bool:
        """Return whether a connection may still write to the log, so that its absence is a fault.

        SQLite deletes the `-shm` file before the log, and creates it after the log.
        """
        file = self._wal_path.removesuffix("-wal")
        has_index = path_checks.exists(f"{file}-shm") and not path_checks.exists(self._wal_path)
        return has_index or not path_checks.exists(file)


def _rewrite_file_in_place(file: int) -> None:
    """Write a file again, because Linux does not retry pages after a failed sync.

    A hole in the log would make SQLite drop all later commits after a loss of power.
    """
    position = 0
    while data := os.pread(file, REWRITE_BYTES, position):
        position += os.pwrite(file, data, position)
