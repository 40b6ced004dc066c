"""One request and its response: the WSGI environment, the body, and what is sent back.

Header values keep their bytes (latin-1), the request target is passed on as sent, a body that
ends early is an error and not a short read, and `100 Continue` is sent when the application first
asks for the body, so that it can refuse a request without receiving it.
"""

import logging
import re
import sys
from collections.abc import Callable, Iterable, Iterator
from contextlib import suppress
from email.utils import formatdate
from functools import lru_cache
from typing import Any, Protocol
from urllib.parse import unquote_to_bytes

from rs3gw.common import clock, crowd
from rs3gw.common.web.taken_connections import TAKE_CONNECTION, ConnectionHandler
from rs3gw.server.file_slice import FileSlice, file_wrapper
from rs3gw.server.http_limits import ClientGoneError, Request, ServerLimits, WsgiApp
from rs3gw.server.transfers import Transfer

logger = logging.getLogger(__name__)
COALESCE_BYTES_MAX = 64 * 1024
LARGE_PIECE_BYTES = 64 * 1024
CONTINUE = b"HTTP/1.1 100 Continue\r\n\r\n"
FAILURE = b"500 Internal Server Error\n"
KNOWN_NAMES_MAX = 1000
# The largest refused body that is taken from a proxy: one that is on its way, and one that waits
# for `100 Continue`.
REFUSED_BYTES_MAX, INVITED_BYTES_MAX = 32 * 2**20, 256 * 1024
# Headers with an underscore in their name; they get no `HTTP_*` variable.
UNDERSCORED = "rs3gw.underscored_headers"
# All other headers by lower-case name, so that the S3 endpoint need not collect them again.
PLAIN_HEADERS = "rs3gw.headers"
_breaks_line = re.compile("[\r\n\0]").search
# The server frames responses; an application cannot set these.
SERVER_HEADERS = frozenset(
    {"connection", "content-length", "transfer-encoding", "keep-alive", "server", "date"}
)


class Server(Protocol):
    is_closing: bool


class Client(Protocol):
    """The connection that an exchange talks through."""

    peer: tuple[str, int]
    limits: ServerLimits

    def receive_body(self, request: Request) -> None:
        """Wait for more of a request's body."""

    def drain(self, request: Request, bytes_max: int) -> bool:
        """Discard the rest of a request's body; return False if it is too large or slow."""

    def before_piece(self) -> None:
        """Let other transfers have their turn."""

    def send(self, data: bytes, *, more: bool = False) -> None:
        """Send all of `data`."""

    def send_file(self, part: FileSlice, length: int) -> None:
        """Send the first `length` bytes of a part of a file."""


class Exchange:
    """One request and its response. It is also `wsgi.input`: the request's body, as it arrives."""

    _awaits_continue = _is_head_sent = _is_chunked = _ends_by_closing = False
    _status = ""
    _headers: Iterable[tuple[str, str]] = ()
    _left_bytes: int | None = None
    # How much of the body the application keeps in memory, if it says so.
    kept_bytes = 0
    connection_handler: ConnectionHandler | None = None

    def __init__(
        self, client: Client, request: Request, transfer: Transfer, *, keeps_alive: bool
    ) -> None:
        self._transfer = transfer
        self._client = client
        self._request = request
        self._keeps_alive = keeps_alive

    # --- the request ---------------------------------------------------------------------------

    def read(self, size: int | None = -1) -> bytes:
        """Return `size` bytes, fewer only at the end of the body; all of it when negative.

        Raises:
            BodyCutOffError: The body ended before it was complete.
        """
        wanted = limit = sys.maxsize if size is None or size < 0 else size
        request = self._request
        pieces: list[bytes] = []
        while wanted > 0 and (request.body or self._receive(limit - wanted)):
            self._awaits_continue = False
            piece = request.body.popleft()
            if len(piece) > wanted:
                request.body.appendleft(piece[wanted:])
                piece = piece[:wanted]
            pieces.append(piece)
            wanted -= len(piece)
        return pieces[0] if len(pieces) == 1 else b"".join(pieces)

    def read_piece(self, size: int) -> bytes:
        """Return up to `size` bytes. Large pieces stay as they arrived, which saves two copies.

        Small ones are gathered, but in a crowd only those that have arrived.
        """
        self._request.wanted_bytes = size
        if not self._receive():
            return b""
        body = self._request.body
        if len(body[0]) >= LARGE_PIECE_BYTES:
            return self.read(min(size, len(body[0])))
        least_bytes = 0 if crowd.is_present() else LARGE_PIECE_BYTES
        return self.read(min(size, max(least_bytes, sum(map(len, body)))))

    def readline(self, size: int | None = -1) -> bytes:
        """Return one line with its end, `size` bytes of it at most."""
        limit = sys.maxsize if size is None or size < 0 else size
        pieces: list[bytes] = []
        while limit > 0 and self._receive():
            piece = self._request.body[0]
            end = piece.find(b"\n", 0, limit) + 1
            pieces.append(self.read(end or min(limit, len(piece))))
            limit -= len(pieces[-1])
            if end:
                break
        return b"".join(pieces)

    def readlines(self, hint: int | None = -1) -> list[bytes]:
        """Return all lines that are left, or so many that they hold `hint` bytes."""
        lines: list[bytes] = []
        limit = sys.maxsize if hint is None or hint <= 0 else hint
        for line in self:
            lines.append(line)
            limit -= len(line)
            if limit <= 0:
                break
        return lines

    def __iter__(self) -> Iterator[bytes]:
        return iter(self.readline, b"")

    def _receive(self, collected_bytes: int = 0) -> bool:
        """Wait until a piece of the body arrives; return False at its end."""
        request = self._request
        while not request.body and not request.is_complete:
            self._send_continue()
            self._transfer.held_bytes = self.kept_bytes + collected_bytes
            self._client.receive_body(request)
        return bool(request.body)

    def _send_continue(self) -> None:
        if self._awaits_continue:
            self._awaits_continue = False
            self._client.send(CONTINUE)

    def _take_connection(self, handler: ConnectionHandler) -> None:
        self.connection_handler = handler

    def _environ(self, base: dict[str, Any]) -> dict[str, Any]:
        request = self._request
        target = request.target.decode("latin-1")
        own = target if target.startswith("/") else _path_of(target)
        path, _, query = own.partition("?")
        environ = {
            **base,
            "REQUEST_METHOD": request.method.decode("latin-1"),
            "RAW_URI": target,
            "REQUEST_URI": target,
            "PATH_INFO": unquote_to_bytes(path).decode("latin-1") if "%" in path else path,
            "QUERY_STRING": query,
            "SERVER_PROTOCOL": f"HTTP/{request.version}",
            "REMOTE_ADDR": self._client.peer[0],
            "REMOTE_PORT": str(self._client.peer[1]),
            "wsgi.input": self,
            TAKE_CONNECTION: self._take_connection,
            PLAIN_HEADERS: request.headers,
        }
        environ.update(zip(map(_wsgi_key, request.headers), request.headers.values(), strict=True))
        if request.underscored:
            environ[UNDERSCORED] = request.underscored
        if "HTTP_EXPECT" in environ and not request.is_complete and request.version == "1.1":
            # Amazon ignores other expectations instead of answering 417, and clients rely on it.
            self._awaits_continue = "100-continue" in environ["HTTP_EXPECT"].lower()
        return environ

    # --- the response --------------------------------------------------------------------------

    def run(self, app: WsgiApp, base: dict[str, Any], server: Server) -> bool:
        """Call the application and send its response; return whether the connection may go on."""
        response: Iterable[bytes] = ()
        try:
            response = app(self._environ(base), self._start)
            if not self._request.is_complete and "x-forwarded-for" in self._request.headers:
                self._end_body_of_proxy()
            self._keeps_alive = self._keeps_alive and not server.is_closing
            self._send_response(response)
        except Exception as error:
            # Django raises an error of its own when a body is cut off.
            if isinstance(error, ClientGoneError) or isinstance(error.__cause__, ClientGoneError):
                self._keeps_alive = False
            else:
                logger.exception("the application failed")
                self._send_internal_error()
        finally:
            try:
                if hasattr(response, "close"):
                    response.close()
            except Exception:
                logger.exception("closing an answer failed")
        return self._keeps_alive

    def _end_body_of_proxy(self) -> None:
        """Prepare to answer a proxy's request whose body the application has not read.

        Proxies pass early answers on badly. HAProxy drops `Connection: close` and closes all the
        same, which fails the client's next request, and Traefik holds the answer back until a
        small or chunked body has come. So the body is discarded first. If it is too large or slow
        for that, the answer goes without a length, which makes HAProxy announce the close.
        """
        request = self._request
        bytes_max = INVITED_BYTES_MAX if self._awaits_continue else REFUSED_BYTES_MAX
        if self._keeps_alive and (request.content_length or 0) <= bytes_max:
            self._send_continue()
            with suppress(OSError):
                self._client.drain(request, REFUSED_BYTES_MAX)
        if not request.is_complete:
            self._keeps_alive, self._ends_by_closing = False, True

    def _start(
        self, status: str, headers: list[tuple[str, str]], exc_info: Any = None
    ) -> Callable[[bytes], None]:
        """`start_response` of PEP 3333."""
        if exc_info is not None:
            if self._is_head_sent:
                raise exc_info[1].with_traceback(exc_info[2])
        elif self._status:
            raise AssertionError("start_response was called twice")
        self._status, self._headers = status, headers
        return self._write

    def _send_response(self, response: Iterable[bytes]) -> None:
        part = getattr(response, "file_slice", response)
        if isinstance(part, FileSlice):
            self._send_file(part)
            return
        only_length = None
        if isinstance(response, list | tuple) and len(response) <= 1:
            only_length = len(response[0]) if response else 0
        for chunk in response:
            if only_length is None:
                self._client.before_piece()
            if chunk:
                self._write(chunk, only_length)
        if not self._is_head_sent:
            self._client.send(self._response_head(only_length))
        if self._is_chunked:
            self._client.send(b"0\r\n\r\n")
        elif self._left_bytes:
            logger.error("an answer was %d bytes shorter than announced", self._left_bytes)
            self._keeps_alive = False

    def _send_file(self, part: FileSlice) -> None:
        head = self._response_head(part.length)
        length = part.length if self._left_bytes is None else min(part.length, self._left_bytes)
        if self._is_chunked or not length:
            self._client.send(head)
            return
        self._client.send(head, more=True)
        try:
            self._client.send_file(part, length)
        except (OSError, EOFError) as error:
            if part.on_damage is not None and not isinstance(error, ClientGoneError):
                part.on_damage(str(error))
            raise
        if self._left_bytes is not None and self._left_bytes > length:
            self._keeps_alive = False

    def _write(self, chunk: bytes, only_length: int | None = None) -> None:
        head = b"" if self._is_head_sent else self._response_head(only_length)
        if self._left_bytes is not None:
            if len(chunk) > self._left_bytes:
                chunk = chunk[: self._left_bytes]
            self._left_bytes -= len(chunk)
        elif self._is_chunked:
            chunk = b"%x\r\n%b\r\n" % (len(chunk), chunk)
        self._transfer.held_bytes = len(chunk)
        if head and len(chunk) > COALESCE_BYTES_MAX:
            self._client.send(head, more=True)
            head = b""
        if head or chunk:
            self._client.send(head + chunk)

    def _response_head(self, length: int | None) -> bytes:
        """Return the response's head; `length` is the body's where it is known without a header."""
        if not self._status:
            raise AssertionError("the application gave no status")
        lines = [f"HTTP/1.1 {self._status}"]
        declared: int | None = None
        for name, value in self._headers:
            lowered = name.lower()
            if lowered not in SERVER_HEADERS:
                line = f"{name}: {value}"
                if line.isprintable() or not _breaks_line(line):
                    lines.append(line)
            elif lowered == "content-length":
                declared = int(value)
            elif lowered == "connection":
                self._keeps_alive = self._keeps_alive and value.lower() != "close"
        self._frame(lines, declared, length)
        lines.append(_server_and_date(int(clock.now())))
        has_more = not self._request.is_complete and self._cannot_drain()
        if not self._keeps_alive or has_more:
            self._keeps_alive = False
            lines.append("Connection: close")
        elif self._request.version == "1.0":
            lines.append("Connection: keep-alive")
        self._is_head_sent = True
        return ("\r\n".join(lines) + "\r\n\r\n").encode("latin-1", "replace")

    def _frame(self, lines: list[str], declared: int | None, length: int | None) -> None:
        """Choose how the client learns where the body ends."""
        code = int(self._status[:3])
        if code < 200 or code == 204:
            self._left_bytes = 0
            return
        has_body = self._request.method != b"HEAD" and code != 304
        if self._ends_by_closing and has_body and code >= 300:
            return
        if declared is None and length is not None and has_body:
            declared = length
        if declared is not None:
            lines.append(f"Content-Length: {declared}")
        if not has_body:
            self._left_bytes = 0
        elif declared is not None:
            self._left_bytes = declared
        elif self._request.version == "1.0":
            self._keeps_alive = False
        else:
            self._is_chunked = True
            lines.append("Transfer-Encoding: chunked")

    def _cannot_drain(self) -> bool:
        """Return whether the unread rest of the body is too large to drain."""
        request = self._request
        if self._awaits_continue:
            # The client has not sent its body, so its next request would be read as the body.
            return True
        if request.content_length is None:
            return False
        left_bytes = request.content_length - request.body_bytes
        return left_bytes > self._client.limits.drain_bytes_max

    def _send_internal_error(self) -> None:
        self._keeps_alive = False
        if self._is_head_sent:
            return
        self._status = "500 Internal Server Error"
        self._headers = [("Content-Type", "text/plain")]
        try:
            self._write(FAILURE, len(FAILURE))
        except ClientGoneError:
            logger.debug("the client disconnected", exc_info=True)


def base_environ(scheme: str, host: str, port: int, *, is_forked: bool) -> dict[str, Any]:
    """Return the WSGI variables that all requests of a port share."""
    return {
        "wsgi.version": (1, 0),
        "wsgi.url_scheme": scheme,
        "wsgi.errors": sys.stderr,
        "wsgi.multithread": True,
        "wsgi.multiprocess": is_forked,
        "wsgi.run_once": False,
        "wsgi.input_terminated": True,
        "wsgi.file_wrapper": file_wrapper,
        "rs3gw.file_slice": FileSlice,
        "SCRIPT_NAME": "",
        "SERVER_NAME": host,
        "SERVER_PORT": str(port),
    }


def _path_of(target: str) -> str:
    """Return the path and query of a target, which may be a whole URL."""
    if "://" not in target:
        return target
    authority_and_path = target.partition("://")[2]
    authority, slash, path = authority_and_path.partition("/")
    if slash and "?" not in authority:
        return "/" + path
    return "/" + authority_and_path[len(authority_and_path.partition("?")[0]) :]


@lru_cache(maxsize=KNOWN_NAMES_MAX)
def _wsgi_key(header: str) -> str:
    key = header.upper().replace("-", "_")
    return key if key in ("CONTENT_TYPE", "CONTENT_LENGTH") else f"HTTP_{key}"


@lru_cache(maxsize=1)
def _server_and_date(second: int) -> str:
    return f"Server: rs3gw\r\nDate: {formatdate(second, usegmt=True)}"
