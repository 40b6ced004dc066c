"""Writes the head of an HTTP request, and reads a whole response with `httptools`.

`http.client` parses headers with the `email` package, which costs more than all else in a small
request. Errors are those of `http.client`.
"""

import http.client
import socket
from collections.abc import Mapping
from functools import lru_cache

import httptools

RECEIVE_BYTES = 64 * 1024
HEAD_BYTES_MAX = 64 * 1024


class ResponseTooLarge(http.client.HTTPException):
    """The body of a response exceeds the caller's limit."""


def request_head(
    connection: http.client.HTTPConnection, method: str, target: str, headers: Mapping[str, str]
) -> bytes:
    """Return request line and headers; raise `InvalidURL` for text that would break them."""
    host = _host_header(connection.host, connection.port, connection.default_port)
    lines = [f"{method} {target} HTTP/1.1", host, *map(": ".join, headers.items())]
    if " " in target or not target.isascii() or not "".join(lines).isprintable():
        raise http.client.InvalidURL(f"the request for {target!r} has forbidden characters")
    return ("\r\n".join(lines) + "\r\n\r\n").encode("latin-1")


@lru_cache(maxsize=256)
def _host_header(host: str, port: int, default_port: int) -> str:
    name = f"[{host.partition('%')[0]}]" if ":" in host else host
    name = name if name.isascii() else name.encode("idna").decode()
    return f"Host: {name}" if port == default_port else f"Host: {name}:{port}"


class ResponseReader:
    """Reads one response. The methods `on_*` are the callbacks of the parser.

    Attributes:
        headers: Values by lower-case name.
        keeps_alive: The connection can take another request.
    """

    status = 0
    keeps_alive = False
    _is_complete = False
    _body_bytes = 0

    def __init__(self) -> None:
        self.headers: dict[str, str] = {}
        self._pieces: list[bytes] = []

    def read(self, sock: socket.socket, body_bytes_max: int) -> bytes:
        """Receive the response and return its body."""
        self._parser = httptools.HttpResponseParser(self)
        received_bytes = 0
        try:
            while not self._is_complete:
                data = sock.recv(RECEIVE_BYTES)
                if not data:
                    self._check_end_of_stream(received_bytes)
                    break
                received_bytes += len(data)
                self._parser.feed_data(data)
                if self._body_bytes > body_bytes_max:
                    raise ResponseTooLarge
                # Chunk headers are not counted as body.
                if received_bytes > HEAD_BYTES_MAX + 2 * self._body_bytes:
                    raise http.client.HTTPException("its headers are too long")
        except httptools.HttpParserError, httptools.HttpParserUpgrade:
            raise http.client.BadStatusLine("its response is not valid HTTP") from None
        finally:
            # The parser refers to this object; without the cycle, both are freed at once.
            del self._parser
        return b"".join(self._pieces)

    def _check_end_of_stream(self, received_bytes: int) -> None:
        """Raise unless the body is one that ends with its connection."""
        if not received_bytes:
            raise http.client.RemoteDisconnected("it closed the connection without a response")
        if not self.status or self.headers.keys() & {"content-length", "transfer-encoding"}:
            raise http.client.HTTPException("it closed the connection in the middle of its answer")

    def on_message_begin(self) -> None:
        if self._is_complete:
            raise http.client.HTTPException

    def on_header(self, name: bytes, value: bytes) -> None:
        self.headers[name.lower().decode("latin-1")] = value.strip().decode("latin-1")

    def on_headers_complete(self) -> None:
        self.status = self._parser.get_status_code()

    def on_body(self, data: bytes) -> None:
        self._pieces.append(data)
        self._body_bytes += len(data)

    def on_message_complete(self) -> None:
        if self.status < http.HTTPStatus.OK:
            self.status, self.headers = 0, {}
        else:
            self._is_complete, self.keeps_alive = True, self._parser.should_keep_alive()
