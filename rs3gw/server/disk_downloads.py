"""Sends a file that is on a disk of `RS3GW_BODY_DIRS`, which may hang at any moment.

Only the disk's threads touch the file, and the request's thread waits for a slow client. So a
hanging disk holds no request for long, and slow clients do not use up the threads of a disk.
"""

import errno
import os
import select
import socket
import threading
import weakref
from collections.abc import Iterator
from contextlib import suppress
from functools import cache, partial

from django.conf import settings

from rs3gw.common import clock, crowd
from rs3gw.server.file_slice import FileSlice
from rs3gw.server.http_limits import ClientGoneError
from rs3gw.server.socket_io import SENDFILE_BYTES, Channel
from rs3gw.storage.disks.body_folders import BodyFile
from rs3gw.storage.disks.disk_threads import THREADS_MAX, DiskTimeout

# Up to this size, copying the bytes is cheaper than preparing the socket for `sendfile`.
COPY_BYTES_MAX = 256 * 1024
READ_BYTES = 2**20
FIRST_STEP_BYTES = 8 * 2**20
# A few threads of the disks may wait this long for a client, so that a fast one needs few steps.
STEP_SECONDS = 0.05
_waiting_threads = threading.BoundedSemaphore(THREADS_MAX // 4)


def send(channel: Channel, part: FileSlice, length: int) -> None:
    """Send the first `length` bytes of a slice; if its disk fails, the rest is from another copy.

    Raises:
        BodyMissing: The disk has failed, and there is no other copy.
        DiskTimeout: It is unknown how much the client got, so the connection was shut down.
    """
    file, position, end = part.file, part.offset, part.offset + length
    assert isinstance(file, BodyFile) and part.read_other_copy is not None
    if length > COPY_BYTES_MAX and type(channel) is Channel:
        position = _send_by_kernel(channel, file, position, end)
    else:
        for chunk in _read_until_error(file, position, end):
            channel.before_piece()
            channel.send(chunk)
            position += len(chunk)
    if position < end:
        for chunk in part.read_other_copy(position, end - position):
            channel.before_piece()
            channel.send(chunk)


def _read_until_error(file: BodyFile, position: int, end: int) -> Iterator[bytes]:
    with suppress(OSError):
        while position < end and (chunk := file.run(partial(_read, file, position, end))):
            position += len(chunk)
            yield chunk


def _read(file: BodyFile, position: int, end: int) -> bytes:
    chunk = os.pread(file.fileno(), min(crowd.piece_bytes(READ_BYTES), end - position), position)
    if position + len(chunk) == end:
        # This saves a call to the disk's threads.
        file.close_now()
    return chunk


def _send_by_kernel(channel: Channel, file: BodyFile, start: int, end: int) -> int:
    """Send a range with `sendfile` until it ends or the disk fails; return the position reached."""
    transfer = _LentSocket(channel.socket, file, start, end)
    try:
        while transfer.position < end:
            before = transfer.position
            channel.before_piece()
            is_ready = channel.wait_until_writable()
            try:
                file.run(transfer.send_step, transfer.step_bytes)
            except OSError as error:
                if isinstance(error, ConnectionError):
                    raise
                break
            # A socket is ready only when much of its buffer is free; a slow client frees less.
            if not is_ready and transfer.position == before:
                raise ClientGoneError("the client stopped reading the response")
    finally:
        transfer.stop()
    return transfer.position


class _LentSocket:
    """Lends a client's socket to the threads of a disk, and makes it non-blocking until `stop`."""

    def __init__(self, client: socket.socket, file: BodyFile, start: int, end: int) -> None:
        self._client = client
        # A thread that hangs outlives the client's descriptor, which another client may then get.
        self._target = os.dup(client.fileno())
        self._writable = select.poll()
        self._writable.register(self._target, select.POLLOUT)
        self._file = file
        self._end = end
        self._sending = threading.Lock()
        self.position = start
        self.step_bytes = max(COPY_BYTES_MAX, crowd.piece_bytes(FIRST_STEP_BYTES))
        os.set_blocking(self._target, False)

    def send_step(self) -> None:
        """Send the next bytes, as far as the client keeps up; runs in a thread of the disk."""
        source, size_bytes = self._file.fileno(), min(self.step_bytes, self._end - self.position)
        # Load the bytes into the page cache first. If the disk hangs, it does so here, while
        # `stop` can still take the socket back.
        size_bytes = os.sendfile(_null_device(), source, self.position, size_bytes)
        if not size_bytes:
            raise OSError(errno.EIO, "it is shorter than it was")
        if not self._sending.acquire(blocking=False):
            return
        start = self.position
        may_wait = not crowd.is_present() and _waiting_threads.acquire(blocking=False)
        try:
            self._send_until(start + size_bytes, STEP_SECONDS if may_wait else 0.0)
        finally:
            self._sending.release()
            if may_wait:
                _waiting_threads.release()
        # Load little more than this client takes in a step.
        self.step_bytes = min(SENDFILE_BYTES, max(COPY_BYTES_MAX, 2 * (self.position - start)))
        if self.position == self._end:
            self._file.close_now()

    def _send_until(self, end: int, seconds_max: float) -> None:
        source, ends_at = self._file.fileno(), clock.monotonic() + seconds_max
        while True:
            with suppress(BlockingIOError):
                self.position += os.sendfile(
                    self._target, source, self.position, end - self.position
                )
            left_seconds = ends_at - clock.monotonic()
            if self.position == end or left_seconds <= 0 or not self.wait_for_client(left_seconds):
                return

    def wait_for_client(self, timeout_seconds: float) -> bool:
        """Wait until the socket takes more bytes; return False after the timeout."""
        return bool(self._writable.poll(1000 * timeout_seconds))

    def stop(self) -> None:
        """Take the socket back; no thread of the disk sends anything afterwards.

        Raises:
            DiskTimeout: One hangs while it sends, so the connection was shut down.
        """
        if not self._sending.acquire(timeout=settings.RS3GW_DISK_TIMEOUT_SECONDS):
            with suppress(OSError):
                self._client.shutdown(socket.SHUT_RDWR)
            # The hanging thread has the last reference to this transfer.
            weakref.finalize(self, os.close, self._target)
            raise DiskTimeout
        os.set_blocking(self._target, True)
        os.close(self._target)


@cache
def _null_device() -> int:
    return os.open(os.devnull, os.O_WRONLY)
