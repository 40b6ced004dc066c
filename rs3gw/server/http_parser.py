"""Parses HTTP requests with `httptools` (llhttp), and adds the checks that it leaves out.

llhttp prevents request smuggling: it refuses two lengths, a length with a transfer coding, folded
headers, bare line feeds and control characters. This module adds size limits, requires exactly one
Host, allows only HTTP 1.0 and 1.1 and the chunked coding, and ignores Upgrade headers. Requests
before a malformed one are still answered.
"""

from collections import deque
from typing import Any

import httptools

from rs3gw.server.http_limits import BadRequestError, Request, ServerLimits

# After an Upgrade header, llhttp treats the body as another protocol. A new parser that is fed one
# of these heads reads it as a body.
_LENGTH_HEAD = b"PUT / HTTP/1.1\r\nContent-Length: %d\r\n\r\n"
_CHUNKED_HEAD = b"PUT / HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\n"


class RequestParser:
    """Parses one connection's bytes.

    Attributes:
        requests: Parsed requests, oldest first; the last one may be incomplete.
        failure: Why the bytes after these requests cannot be parsed; None while they can.
    """

    def __init__(self, limits: ServerLimits) -> None:
        self.requests: deque[Request] = deque()
        self.failure: BadRequestError | None = None
        self._limits = limits
        self._events = _Events(self.requests, limits)
        self._parser = self._new_parser()

    def _new_parser(self) -> Any:
        parser = httptools.HttpRequestParser(self._events)
        self._events.parser = parser
        return parser

    @property
    def is_inside_head(self) -> bool:
        """Whether a request has begun and its headers are not yet complete."""
        return bool(self.requests) and not self.requests[-1].is_head_complete

    def feed(self, data: bytes | memoryview) -> None:
        """Parse received bytes; an error is stored in `failure`."""
        if self.failure is not None:
            return
        self._events.unparsed_bytes += len(data)
        try:
            self._parser.feed_data(data)
        except httptools.HttpParserUpgrade as error:
            self._ignore_upgrade(bytes(data[error.args[0] :]))
        except httptools.HttpParserCallbackError as error:
            cause = error.__context__
            self.failure = cause if isinstance(cause, BadRequestError) else BadRequestError(400)
        except httptools.HttpParserError:
            self.failure = BadRequestError(400)
        # Limits the memory for an endless head, trailer or chunk header.
        if self._events.unparsed_bytes > self._limits.head_bytes_max:
            self.failure = self.failure or BadRequestError(431)

    def _ignore_upgrade(self, rest: bytes) -> None:
        request = self.requests[-1]
        self._parser = self._new_parser()
        if request.content_length != 0:
            request.is_complete = False
            length = request.content_length
            self._events.is_muted = True
            self._parser.feed_data(_CHUNKED_HEAD if length is None else _LENGTH_HEAD % length)
            self._events.is_muted = False
        if rest:
            self.feed(rest)


class _Events:
    """The callbacks of llhttp. Pipelined requests are queued."""

    def __init__(self, requests: deque[Request], limits: ServerLimits) -> None:
        self.parser: Any = None
        self.is_muted = False
        self.unparsed_bytes = 0
        self._requests = requests
        self._limits = limits
        self._head_bytes = 0

    def on_message_begin(self) -> None:
        if not self.is_muted:
            self._requests.append(Request())
            self._head_bytes = 0

    def on_url(self, url: bytes) -> None:
        if self.is_muted:
            return
        request = self._requests[-1]
        request.target += url
        if len(request.target) > self._limits.target_bytes_max:
            raise BadRequestError(414)

    def on_header(self, name: bytes, value: bytes) -> None:
        if self.is_muted:
            return
        self.unparsed_bytes = 0
        self._head_bytes += len(name) + len(value) + 4
        if self._head_bytes > self._limits.head_bytes_max:
            raise BadRequestError(431)
        request = self._requests[-1]
        if request.is_head_complete:
            return
        key, text = name.lower().decode("latin-1"), value.strip().decode("latin-1")
        headers = request.underscored if "_" in key else request.headers
        if key in headers:
            if key == "host":
                raise BadRequestError(400)
            text = f"{headers[key]}{'; ' if key == 'cookie' else ','}{text}"
        headers[key] = text

    def on_headers_complete(self) -> None:
        if self.is_muted:
            return
        self.unparsed_bytes = 0
        request = self._requests[-1]
        request.method = self.parser.get_method()
        request.version = self.parser.get_http_version()
        request.keeps_alive = self.parser.should_keep_alive()
        if request.version not in ("1.0", "1.1"):
            raise BadRequestError(505)
        if request.method == b"CONNECT":
            raise BadRequestError(501)
        headers = request.headers
        if "transfer-encoding" in headers:
            if request.version == "1.0":
                raise BadRequestError(400)
            if headers["transfer-encoding"].lower() != "chunked":
                raise BadRequestError(501)
            request.content_length = None
        elif "content-length" in headers:
            request.content_length = int(headers["content-length"])
        if "host" not in headers and request.version == "1.1":
            raise BadRequestError(400)
        request.is_head_complete = True

    def on_body(self, data: bytes) -> None:
        self.unparsed_bytes = 0
        request = self._requests[-1]
        request.body.append(data)
        request.body_bytes += len(data)

    def on_message_complete(self) -> None:
        if not self.is_muted:
            self.unparsed_bytes = 0
            self._requests[-1].is_complete = True
