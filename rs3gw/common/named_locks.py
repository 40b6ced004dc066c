"""Locks by name, among all threads and processes of a node.

Each is a byte of one empty file, so it costs no write, and ends with its process.
"""

import fcntl
import hashlib
import os
import struct
from collections.abc import Iterable, Iterator
from contextlib import ExitStack, contextmanager
from io import FileIO

from django.conf import settings

from rs3gw.common import clock, file_locks

POLL_SECONDS = 0.005
_FLOCK = struct.Struct("hhqqi4x")


class NamedLock:
    """One lock; `file_name` is the file in the data directory that has the locks of its kind."""

    def __init__(self, file_name: str, name: str) -> None:
        self._file_name = file_name
        self._name = name
        self._file: FileIO | None = None

    def acquire(self, timeout_seconds: float = 0.0) -> bool:
        """Return False if another thread or process still holds the lock after the timeout.

        Raises:
            OSError: The file cannot be opened or locked.
        """
        deadline = clock.monotonic() + timeout_seconds
        while not self._try_acquire():
            if clock.monotonic() >= deadline:
                return False
            clock.sleep(POLL_SECONDS)
        return True

    def _try_acquire(self) -> bool:
        with ExitStack() as opened:
            file = opened.enter_context(_open(self._file_name))
            if not _try_lock(file, self._name):
                return False
            opened.pop_all()
        self._file = file
        return True

    def release(self) -> None:
        """Release the lock if it is held."""
        file, self._file = self._file, None
        if file is not None:
            file.close()


@contextmanager
def try_lock_each(file_name: str, names: Iterable[str]) -> Iterator[list[str]]:
    """Take those of many locks that are free, with one descriptor; yield their names."""
    with _open(file_name) as file:
        yield [name for name in names if _try_lock(file, name)]


def _open(file_name: str) -> FileIO:
    return FileIO(os.open(settings.RS3GW_DATA_DIR / file_name, os.O_RDWR | os.O_CREAT, 0o600), "r+")


def _try_lock(file: FileIO, name: str) -> bool:
    offset = int.from_bytes(hashlib.sha256(name.encode()).digest()[:7])
    return file_locks.try_range(file, _FLOCK.pack(fcntl.F_WRLCK, os.SEEK_SET, offset, 1, 0))
