"""A part of a file as a piece of a request's body, which the kernel sends without a copy."""

import errno
import os
import select
import socket
from dataclasses import dataclass


@dataclass(frozen=True, slots=True)
class FileRange:
    """Sending it leaves the file's position alone, so the file may still be written."""

    descriptor: int
    start: int
    size_bytes: int

    def __len__(self) -> int:
        return self.size_bytes

    def __bytes__(self) -> bytes:
        data = os.pread(self.descriptor, self.size_bytes, self.start)
        if len(data) < self.size_bytes:
            raise _too_short()
        return data

    def send_to(self, sock: socket.socket) -> None:
        """Send all of it; the socket's timeout is that of each pause. Raises `OSError`."""
        # With TLS, the bytes must pass through this process.
        if type(sock) is not socket.socket:
            sock.sendall(bytes(self))
            return
        position, end = self.start, self.start + self.size_bytes
        while position < end:
            try:
                sent_bytes = os.sendfile(sock.fileno(), self.descriptor, position, end - position)
            except BlockingIOError:
                _wait_until_writable(sock)
                continue
            if not sent_bytes:
                raise _too_short()
            position += sent_bytes


def _wait_until_writable(sock: socket.socket) -> None:
    poller = select.poll()
    poller.register(sock, select.POLLOUT)
    if not poller.poll(1000 * (sock.gettimeout() or 0.0)):
        raise TimeoutError("timed out")


def _too_short() -> OSError:
    return OSError(errno.EIO, "the file is shorter than it was")
