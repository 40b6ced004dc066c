"""Locks that keep the processes of a node from sending one body to one member twice at once.

Each is a byte of one empty file, so it costs no write, and ends with its process. They only save
work: where locking fails, every attempt succeeds.
"""

import fcntl
import hashlib
import os
import struct

from django.conf import settings

from rs3gw.common import clock

POLL_SECONDS = 0.005
FILE_NAME = "transfers.lock"
# Smaller bodies are sent in about the time that it takes to coordinate their senders.
LARGE_BODY_BYTES_MIN = 4 * 2**20
_FLOCK = struct.Struct("hhqqi4x")


class TransferLock:
    """The lock for sending a body to a member."""

    def __init__(self, node_id: str, sha256: str) -> None:
        digest = hashlib.sha256(f"{node_id} {sha256}".encode()).digest()
        self._offset = int.from_bytes(digest[:7])
        self._descriptor: int | None = None

    def acquire(self, timeout_seconds: float = 0.0) -> bool:
        """Return False if another thread or process still holds the lock after the timeout."""
        deadline = clock.monotonic() + timeout_seconds
        while not self._try_acquire():
            if clock.monotonic() >= deadline:
                return False
            clock.sleep(POLL_SECONDS)
        return True

    def _try_acquire(self) -> bool:
        request = _FLOCK.pack(fcntl.F_WRLCK, os.SEEK_SET, self._offset, 1, 0)
        try:
            path = settings.RS3GW_DATA_DIR / FILE_NAME
            self._descriptor = os.open(path, os.O_RDWR | os.O_CREAT, 0o600)
            fcntl.fcntl(self._descriptor, fcntl.F_OFD_SETLK, request)
        except OSError as error:
            self.close()
            return not isinstance(error, BlockingIOError)
        return True

    def close(self) -> None:
        """Release the lock if it is held."""
        descriptor, self._descriptor = self._descriptor, None
        if descriptor is not None:
            os.close(descriptor)
