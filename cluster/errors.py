"""Errors of requests to other nodes."""

from typing import Self

from cluster.core.diagnoses import Cause, Diagnosis, Link, of_refusal, refusal_code
from rs3gw.common.errors import Rs3gwError


class PeerError(Rs3gwError):
    """A request to another node failed.

    Attributes:
        cause: None if the peer has refused this request for a reason of its own.
        advice: What to do about that cause. The message ends with it, so add no other.
    """

    code = "PeerError"
    retryable = True
    default_message = "The other node sent an unexpected answer."
    cause: Cause | None = None
    advice = ""
    _finding = ""

    @property
    def found(self) -> str:
        """The message without its advice."""
        return self._finding or self.message

    def _explain(self, address: str, diagnosis: Diagnosis) -> None:
        self.cause, self.advice = diagnosis.cause, diagnosis.advice
        self._finding = diagnosis.finding(address)
        super().__init__(diagnosis.message(address))


class PeerUnreachable(PeerError):
    """Another node did not respond, or stopped in the middle of its response."""

    code = "PeerUnreachable"
    default_message = "The other node does not answer."
    cause: Cause | None = Cause.NETWORK

    @classmethod
    def at(cls, address: str, diagnosis: Diagnosis) -> Self:
        error = cls()
        error._explain(address, diagnosis)
        return error


class PeerTimeout(PeerUnreachable):
    """Another node was silent for the whole timeout."""


class ConnectionLost(PeerTimeout):
    """The connection to a node of this region is dead, but a new connection may work.

    The node's machine has not acknowledged any data for several seconds.
    """


class PeerTooOld(PeerUnreachable):
    """Another node runs a release that this one exchanges nothing with but the membership."""


class OtherInstance(PeerUnreachable):
    """The node belongs to another instance of its region than the one that this region follows."""


class ConnectionWasClosed(PeerUnreachable):
    """The other end had closed a kept connection; the request may succeed over a new one."""


class BrokenAnswer(PeerError):
    """The response of another node does not have the format that the endpoint declares."""


class PeerRefused(PeerError):
    """Another node answered with an error.

    Attributes:
        body: First bytes of the response.
        peer_code: The `code` in it; "" if there is none.
        retry_after_seconds: When to try again; 0 if the response does not say.
    """

    code = "PeerRefused"

    def __init__(
        self,
        address: str,
        status: int,
        body: bytes,
        *,
        retry_after_seconds: float = 0.0,
        link: Link = Link.MEMBER,
    ) -> None:
        self.status = status
        self.body = body
        self.peer_code = refusal_code(body)
        self.retry_after_seconds = retry_after_seconds
        self.retryable = status >= 500 or status == 429
        self._explain(address, of_refusal(status, body, link))


class AuthorityError(Rs3gwError):
    """An operation of the certificate authority failed."""

    code = "AuthorityError"
    default_message = "The certificate authority cannot be used."


class NodeLeaves(Rs3gwError):
    """This node's leave is ending or has ended, so another region must turn to another member."""

    code = "NodeLeaves"
    retryable = True
