"""Errors of requests to other nodes."""

from rs3gw.common.errors import Rs3gwError


class PeerError(Rs3gwError):
    """A request to another node failed."""

    code = "PeerError"
    retryable = True
    default_message = "The other node sent an unexpected answer."


class PeerUnreachable(PeerError):
    """Another node did not respond, or stopped in the middle of its response."""

    code = "PeerUnreachable"
    default_message = "The other node does not answer."


class PeerTimeout(PeerUnreachable):
    """Another node was silent for the whole timeout."""


class ConnectionWasClosed(PeerUnreachable):
    """The other end had closed a kept connection; the request may succeed over a new one."""


class BrokenAnswer(PeerError):
    """The response of another node does not have the format that the endpoint declares."""


class PeerRefused(PeerError):
    """Another node answered with an error.

    Attributes:
        body: First bytes of the response.
        retry_after_seconds: When to try again; 0 if the response does not say.
    """

    code = "PeerRefused"

    def __init__(
        self, address: str, status: int, body: bytes, *, retry_after_seconds: float = 0.0
    ) -> None:
        self.status = status
        self.body = body
        self.retry_after_seconds = retry_after_seconds
        self.retryable = status >= 500 or status == 429
        super().__init__(f"{address} answered {status}: {body[:300].decode(errors='replace')}")


class AuthorityError(Rs3gwError):
    """An operation of the certificate authority failed."""

    code = "AuthorityError"
    default_message = "The certificate authority cannot be used."
