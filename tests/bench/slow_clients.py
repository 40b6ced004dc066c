"""Thousands of clients on slow lines, in one thread."""

import contextlib
import os
import socket
import ssl
import time

TICK_SECONDS = 0.25
ARRIVALS_PER_TICK, ARRIVAL_SECONDS_MAX = 200, 30.0
BUFFER_BYTES = 64 * 1024
CHUNK_BYTES = 2**20
# No upload ends within a measurement.
UPLOAD_BYTES = 64 * CHUNK_BYTES
_DATA = os.urandom(CHUNK_BYTES)
_CHUNK = b"%x\r\n%b\r\n" % (CHUNK_BYTES, _DATA)
CHUNKED_UPLOAD_BYTES = 64 * len(_CHUNK) + len(b"0\r\n\r\n")
_NOT_NOW = (BlockingIOError, ssl.SSLWantReadError, ssl.SSLWantWriteError)
_scratch = bytearray(CHUNK_BYTES)


class SlowClient:
    """One download or upload, which moves a little with each `step`."""

    def __init__(self, port, head, trust):
        self._port, self._head, self._trust = port, head, trust
        self._is_upload = head.startswith(b"PUT")
        self._body = memoryview(_CHUNK if b"aws-chunked" in head else _DATA)
        self._socket = None
        self.moved_bytes = 0
        self.has_failed = False

    def step(self, size_bytes):
        try:
            with contextlib.suppress(*_NOT_NOW):
                if self._socket is None:
                    self._connect()
                if self._head:
                    self._head = self._head[self._socket.send(self._head) :]
                elif not self.has_failed:
                    (self._send if self._is_upload else self._receive)(size_bytes)
        except OSError:
            self.has_failed = True

    def close(self):
        if self._socket is not None:
            self._socket.close()

    def _connect(self):
        self._socket = socket.socket()
        for option in (socket.SO_RCVBUF, socket.SO_SNDBUF):
            self._socket.setsockopt(socket.SOL_SOCKET, option, BUFFER_BYTES)
        self._socket.connect(("127.0.0.1", self._port))
        self._socket.setblocking(False)
        if self._trust:
            self._socket = self._trust.wrap_socket(
                self._socket, server_hostname="127.0.0.1", do_handshake_on_connect=False
            )

    def _send(self, size_bytes):
        start = self.moved_bytes % len(self._body)
        self.moved_bytes += self._socket.send(self._body[start : start + size_bytes])

    def _receive(self, size_bytes):
        while size_bytes:
            count = self._socket.recv_into(_scratch, min(size_bytes, len(_scratch)))
            if not count or not (self.moved_bytes or _scratch.startswith(b"HTTP/1.1 200")):
                raise ConnectionError
            self.moved_bytes += count
            size_bytes -= count


def arrive(clients, bytes_per_second):
    """Let the clients come in groups, and go on until each one has begun or failed."""
    deadline = time.monotonic() + ARRIVAL_SECONDS_MAX
    for count in range(ARRIVALS_PER_TICK, len(clients), ARRIVALS_PER_TICK):
        _tick(clients[:count], bytes_per_second)
    while time.monotonic() < deadline and not all(c.moved_bytes or c.has_failed for c in clients):
        _tick(clients, bytes_per_second)


def run(clients, bytes_per_second, seconds):
    """Return the bytes a second that all have moved together."""
    began, before = time.monotonic(), sum(client.moved_bytes for client in clients)
    while time.monotonic() < began + seconds:
        _tick(clients, bytes_per_second)
    return (sum(client.moved_bytes for client in clients) - before) / (time.monotonic() - began)


def _tick(clients, bytes_per_second):
    began = time.monotonic()
    for number, client in enumerate(clients, start=1):
        client.step(int(bytes_per_second * TICK_SECONDS))
        if (early := began + TICK_SECONDS * number / len(clients) - time.monotonic()) > 0.002:
            time.sleep(early)
