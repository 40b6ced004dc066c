"""Limits, errors and the request type of the HTTP server."""

from collections import deque
from collections.abc import Callable, Iterable
from dataclasses import dataclass, field
from http import HTTPStatus
from typing import Any

WsgiApp = Callable[[dict[str, Any], Callable[..., Any]], Iterable[bytes]]


@dataclass(frozen=True, slots=True, kw_only=True)
class ServerLimits:
    """The limits and timeouts of a listener.

    Attributes:
        connections_max: Open connections; one more replaces an idle one, or is answered 503.
        first_request_seconds: A new connection that sends nothing is idle after this time.
        head_bytes_max: Request line and headers together.
        target_bytes_max: Request target.
        head_timeout_seconds: From the first byte of a request to the end of its headers.
        progress_timeout_seconds: Longest pause while a body is received or a response is sent.
        body_rate_min: Minimum average rate of a body in bytes per second, after a grace period of
            `progress_timeout_seconds`; 0 for none.
        idle_timeout_seconds: How long an idle connection is kept.
        linger_seconds: How long a thread waits for the next request before it turns to others.
        turn_seconds: How long a thread stays with a busy connection while others wait for one.
        drain_bytes_max: Most unread body bytes that are discarded to keep the connection alive.
        drain_timeout_seconds: How long that may take.
        closing_seconds: Duration of a lingering close, which lets the client read the response.
    """

    connections_max: int = 1000
    first_request_seconds: float = 1.0
    head_bytes_max: int = 64 * 1024
    target_bytes_max: int = 16 * 1024
    head_timeout_seconds: float = 20.0
    progress_timeout_seconds: float = 30.0
    body_rate_min: int = 256
    idle_timeout_seconds: float = 75.0
    linger_seconds: float = 0.01
    turn_seconds: float = 0.01
    drain_bytes_max: int = 64 * 1024
    drain_timeout_seconds: float = 2.0
    closing_seconds: float = 2.0


class ClientGoneError(ConnectionError):
    """The client has disconnected, or stopped reading the response."""


class BodyCutOffError(ClientGoneError):
    """The request body is incomplete, malformed or too slow."""


class BadRequestError(Exception):
    """A request that cannot be served as HTTP; `status` says why."""

    def __init__(self, status: int) -> None:
        self.status = status
        super().__init__(HTTPStatus(status).phrase)


@dataclass(slots=True)
class Request:
    """A request as it is parsed.

    Attributes:
        target: Request target, byte for byte.
        headers: Values by lower-case name, one character a byte; repeated ones are joined.
        underscored: Those with an underscore in their name, which WSGI would confuse with others.
        body: Pieces that have arrived and were not yet read.
        body_bytes: How much of the body has arrived.
        wanted_bytes: The size of the pieces that the application reads, if it says so.
        waited_seconds: Total time spent waiting for the body.
        content_length: Declared length of the body; None when it is chunked.
    """

    target: bytes = b""
    headers: dict[str, str] = field(default_factory=dict)
    underscored: dict[str, str] = field(default_factory=dict)
    method: bytes = b""
    version: str = "1.1"
    keeps_alive: bool = False
    is_head_complete: bool = False
    is_complete: bool = False
    body: deque[bytes] = field(default_factory=deque)
    body_bytes: int = 0
    wanted_bytes: int = 0
    waited_seconds: float = 0.0
    content_length: int | None = 0
