"""Socket I/O of one client connection.

The socket blocks, with kernel timeouts (SO_RCVTIMEO, SO_SNDTIMEO). A read then takes one system
call instead of two, and the timeouts limit pauses, not whole transfers.
"""

import logging
import os
import socket
import struct
import threading
from collections.abc import Mapping
from functools import cache
from types import MappingProxyType
from typing import Any

from rs3gw.server.file_slice import FileSlice
from rs3gw.server.http_limits import ClientGoneError

logger = logging.getLogger(__name__)
RECEIVE_BYTES_MAX = 256 * 1024
# Decryption may add the rest of an earlier TLS record to the received bytes.
TLS_OVERHANG_BYTES = 32 * 1024
DISCARD_BYTES = 64 * 1024
SENDFILE_BYTES = 16 * 1024 * 1024


class HandshakeError(ConnectionError):
    """The client has no TLS version in common with this server, or violates the protocol."""


class Buffers(threading.local):
    """A receive buffer for each thread."""

    def __init__(self) -> None:
        self.view = memoryview(bytearray(RECEIVE_BYTES_MAX + TLS_OVERHANG_BYTES))


buffers = Buffers()


@cache
def _timeval(seconds: float) -> bytes:
    whole = int(seconds)
    return struct.pack("@ll", whole, max(1 if not whole else 0, int((seconds - whole) * 1e6)))


class Channel:
    """A connection without encryption.

    Attributes:
        is_ready: The TLS handshake, if any, is complete.
        is_ended: The client has closed its side of TLS.
        environ: Additional WSGI variables for the requests of this connection.
    """

    is_ready = True
    is_ended = False
    environ: Mapping[str, Any] = MappingProxyType({})

    def __init__(self, sock: socket.socket, send_timeout_seconds: float) -> None:
        self.socket = sock
        self.send_timeout_seconds = send_timeout_seconds
        self._receive_timeout_seconds = -1.0
        sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        sock.setsockopt(socket.SOL_SOCKET, socket.SO_SNDTIMEO, _timeval(send_timeout_seconds))

    def receive(
        self, timeout_seconds: float, size_bytes: int, *, nonblocking: bool = False
    ) -> memoryview:
        """Receive up to `size_bytes` into this thread's buffer; empty if the client has closed.

        Raises:
            BlockingIOError: Nothing came in time.
        """
        if timeout_seconds != self._receive_timeout_seconds:
            self.socket.setsockopt(socket.SOL_SOCKET, socket.SO_RCVTIMEO, _timeval(timeout_seconds))
            self._receive_timeout_seconds = timeout_seconds
        view = buffers.view
        flags = socket.MSG_DONTWAIT if nonblocking else 0
        return view[: self.socket.recv_into(view, size_bytes, flags)]

    def has_input(self) -> bool:
        """Return whether bytes, or the end of the connection, wait to be received."""
        try:
            self.socket.recv(1, socket.MSG_PEEK | socket.MSG_DONTWAIT)
        except OSError as error:
            return not isinstance(error, BlockingIOError)
        return True

    def send(self, data: bytes, *, more: bool = False) -> None:
        """Send all of `data`, or raise `ClientGoneError`; `more` says that more data follows."""
        try:
            self.socket.sendall(data, socket.MSG_MORE if more else 0)
        except OSError as error:
            raise ClientGoneError("the client stopped reading the response") from error

    def send_now(self, data: bytes) -> None:
        """Send as much as the socket takes without blocking."""
        self.socket.send(data, socket.MSG_DONTWAIT)

    def send_file(self, part: FileSlice, length: int) -> None:
        """Send the first `length` bytes of a slice; raise `EOFError` if the file is shorter."""
        source, position, end = part.file.fileno(), part.offset, part.offset + length
        while position < end:
            count = min(SENDFILE_BYTES, end - position)
            sent = os.sendfile(self.socket.fileno(), source, position, count)
            if not sent:
                raise EOFError("the file is shorter than its announced length")
            position += sent

    def begin_close(self) -> bool:
        """Shut down the sending side; return False if the client is gone."""
        try:
            self.socket.shutdown(socket.SHUT_WR)
        except OSError:
            return False
        return True

    def discard(self) -> bool:
        """Discard incoming bytes; return False when the client has closed."""
        try:
            return bool(self.socket.recv_into(buffers.view, DISCARD_BYTES, socket.MSG_DONTWAIT))
        except BlockingIOError:
            return True
        except OSError:
            return False

    def close(self) -> None:
        try:
            self.socket.close()
        except OSError:
            logger.debug("closing a connection failed", exc_info=True)
