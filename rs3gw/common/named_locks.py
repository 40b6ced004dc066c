"""Locks by name, among all threads and processes of a node.

Each is a byte of one empty file, so it costs no write, and ends with its process.
"""

import fcntl
import hashlib
import os
import struct
from io import FileIO

from django.conf import settings

from rs3gw.common import clock

POLL_SECONDS = 0.005
_FLOCK = struct.Struct("hhqqi4x")


class NamedLock:
    """One lock; `file_name` is the file in the data directory that has the locks of its kind."""

    def __init__(self, file_name: str, name: str) -> None:
        self._file_name = file_name
        self._offset = int.from_bytes(hashlib.sha256(name.encode()).digest()[:7])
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
        path = settings.RS3GW_DATA_DIR / self._file_name
        file = FileIO(os.open(path, os.O_RDWR | os.O_CREAT, 0o600), "r+")
        request = _FLOCK.pack(fcntl.F_WRLCK, os.SEEK_SET, self._offset, 1, 0)
        try:
            fcntl.fcntl(file, fcntl.F_OFD_SETLK, request)
        except OSError as error:
            file.close()
            if isinstance(error, BlockingIOError):
                return False
            raise
        self._file = file
        return True

    def release(self) -> None:
        """Release the lock if it is held."""
        file, self._file = self._file, None
        if file is not None:
            file.close()
