"""Calls a declared endpoint on one other node (a peer), or on several peers at once.

Every call ends in a response of the endpoint's declared type, or in one of three errors:

- `PeerUnreachable`: there was no connection, or no answer within the timeout. The peer now counts
  as failing; see `recent_failures`. It may still have carried out the request.
- `PeerRefused`: the status was 400 or more, or the peer's release lacks the endpoint.
- `BrokenAnswer`: the response does not have the declared format.

A request to a frequent endpoint travels as a frame if possible: a small message on a long-lived
connection, or stream, to a node of this region (`member_streams`). Other requests use HTTP.

Within its timeout, a request whose connection is lost is sent again over a new connection, if its
endpoint is idempotent. So it ends soon after a network cut does; see `cluster.member_sockets`.
"""

import logging
import math
import threading
from collections.abc import Callable, Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from functools import partial
from typing import Any

from cluster import connection_failures, transport
from cluster.core.diagnoses import NO_ANSWER_ADVICE, Cause, Diagnosis, Link
from cluster.core.node import NodeInfo
from cluster.errors import (
    BrokenAnswer,
    ConnectionLost,
    PeerError,
    PeerRefused,
    PeerTimeout,
    PeerUnreachable,
)
from cluster.rpc import member_streams, recent_failures
from cluster.rpc.body_formats import PARSE_ERRORS
from cluster.rpc.endpoint import Endpoint
from cluster.rpc.peer_threads import release_database, threads
from rs3gw.common import clock

logger = logging.getLogger(__name__)
# An encoded request: its path with the query, its body, and its content type.
_Encoded = tuple[str, bytes, str]
# `start_calls` sends a frame of up to this many bytes in the caller's thread, because it fits into
# any socket's buffer and so cannot block.
INLINE_BYTES_MAX = 8192
# How many seconds `start_calls` waits for the answers to such frames before threads take over.
INLINE_SECONDS = 0.05


@dataclass(frozen=True, slots=True)
class PeerGroup:
    """Several nodes of which any one may answer a call, such as those of a paired region.

    They are tried in order, the failing nodes last, and they share the timeout of the call.

    Attributes:
        node_timeout_seconds: The largest part of the timeout that one node gets.
        skip_seconds: A failing node is tried only once in this time, so that few callers wait.
    """

    name: str
    clients: Sequence[transport.PeerClient]
    node_timeout_seconds: float = math.inf
    skip_seconds: float = 0.0


Peer = NodeInfo | transport.PeerClient | PeerGroup


@dataclass(frozen=True, slots=True)
class Replies[Answer]:
    """The results of calls, by the peer's name: its node ID, its address, or the group's name.

    A peer is in neither `answers` nor `errors` if the wait ended before it answered.
    """

    answers: dict[str, Answer] = field(default_factory=dict)
    errors: dict[str, PeerError] = field(default_factory=dict)
    round_trip_seconds: dict[str, float] = field(default_factory=dict)

    def refused_with(self, status: int) -> list[str]:
        """Return the names of the peers that answered with this HTTP error status."""
        return [
            name
            for name, error in self.errors.items()
            if isinstance(error, PeerRefused) and error.status == status
        ]


def call[Request, Answer](
    peer: Peer,
    endpoint: Endpoint[Request, Answer],
    request: Request,
    *,
    timeout_seconds: float | None = None,
) -> Answer:
    """Send a request in this thread and return the response; raises `PeerError`."""
    timeout = endpoint.timeout_seconds if timeout_seconds is None else timeout_seconds
    return _call(peer, endpoint, endpoint.encode(request), timeout)


def call_with_headers[Request, Answer](
    client: transport.PeerClient,
    endpoint: Endpoint[Request, Answer],
    request: Request,
) -> tuple[Answer, Mapping[str, str]]:
    """Send a request like `call`; return the response, and its headers by lower-case name."""
    encoded, timeout = endpoint.encode(request), endpoint.timeout_seconds
    response = _Exchange(client, endpoint, encoded, timeout).finish()
    return _decode(client.name, endpoint, response.body), response.headers


def call_many[Request, Answer](
    peers: Iterable[Peer],
    endpoint: Endpoint[Request, Answer],
    request: Request,
    *,
    until: Callable[[Mapping[str, Answer]], bool] | None = None,
    timeout_seconds: float | None = None,
) -> Replies[Answer]:
    """Send a request to all peers at once; wait for all of them, but no longer than the timeout.

    `until` ends the wait as soon as the responses so far are enough. If none are needed, nothing is
    sent.
    """
    if until is not None and until({}):
        return Replies()
    requests = [(peer, request) for peer in peers]
    return start_calls(endpoint, requests, timeout_seconds=timeout_seconds).wait(until=until)


class PendingCalls[Answer]:
    """Calls that run in the background, whether or not a caller waits."""

    def __init__(
        self,
        endpoint: Endpoint[Any, Answer],
        names: Iterable[str],
        timeout_seconds: float,
        on_answer: Callable[[str, Answer], None] | None,
    ) -> None:
        self._endpoint, self._on_answer = endpoint, on_answer
        self._pending = set(names)
        self._timeout_seconds = timeout_seconds
        self.deadline = clock.monotonic() + timeout_seconds
        self._replies: Replies[Answer] = Replies()
        self._changed = threading.Condition()

    def wait(
        self,
        *,
        until: Callable[[Mapping[str, Answer]], bool] | None = None,
        seconds_max: float = math.inf,
    ) -> Replies[Answer]:
        """Wait for the calls, and return the results so far.

        The wait ends when all peers have answered, when `until` accepts the answers, or when the
        timeout or `seconds_max` has passed. Only after the timeout do missing peers get an error.
        """
        replies, left_seconds = self._replies, self.deadline - clock.monotonic()
        release_database()
        with self._changed:
            is_done = self._changed.wait_for(
                lambda: not self._pending or (until is not None and until(replies.answers)),
                max(0.0, min(left_seconds, seconds_max)),
            )
            errors = dict(replies.errors)
            if not is_done and left_seconds <= seconds_max:
                errors |= {name: self.timeout_error(name) for name in self._pending}
            return Replies(dict(replies.answers), errors, dict(replies.round_trip_seconds))

    def timeout_error(self, name: str) -> PeerTimeout:
        """Return the error for a peer that has not answered within the timeout."""
        found = f"does not answer within {self._timeout_seconds:g} s"
        return PeerTimeout.at(name, Diagnosis(Cause.NETWORK, found, NO_ANSWER_ADVICE))

    def run(self, name: str, get_answer: Callable[[], Answer]) -> None:
        """Call `get_answer` in this thread, and record its answer or its error for the peer."""
        started, path = clock.monotonic(), self._endpoint.path
        try:
            if started >= self.deadline:
                raise self.timeout_error(name)
            answer = get_answer()
            if self._on_answer is not None:
                self._on_answer(name, answer)
        except PeerError as error:
            logger.debug("%s failed at %s: %s", path, name, error)
            self.add_error(name, error)
        except Exception:
            logger.exception("%s failed at %s", path, name)
            self.add_error(name, PeerError(f"The request to {name} failed; see the log."))
        else:
            self.add_answer(name, answer, clock.monotonic() - started)

    def start(self, name: str, get_answer: Callable[[], Answer]) -> None:
        """Call `run` in one of the background threads for this peer and endpoint."""
        key = name, self._endpoint.method, self._endpoint.path
        if not threads.submit(key, partial(self.run, name, get_answer)):
            self.add_error(name, PeerUnreachable(f"Too many requests wait for {name}."))

    def add_answer(self, name: str, answer: Answer, round_trip_seconds: float) -> None:
        with self._changed:
            self._replies.answers[name] = answer
            self._replies.round_trip_seconds[name] = round_trip_seconds
            self._pending.discard(name)
            self._changed.notify_all()

    def add_error(self, name: str, error: PeerError) -> None:
        with self._changed:
            self._replies.errors[name] = error
            self._pending.discard(name)
            self._changed.notify_all()


def start_calls[Request, Answer](
    endpoint: Endpoint[Request, Answer],
    requests: Iterable[tuple[Peer, Request]],
    *,
    timeout_seconds: float | None = None,
    on_answer: Callable[[str, Answer], None] | None = None,
) -> PendingCalls[Answer]:
    """Start sending each peer its own request, and return the object on which to wait.

    Small frames are sent from this thread, which also waits `INLINE_SECONDS` for their answers,
    because waking other threads would cost more than such a call. Everything else runs in the
    background. `on_answer` is called for every answer, even after the caller has stopped waiting.
    """
    timeout = endpoint.timeout_seconds if timeout_seconds is None else timeout_seconds
    by_name = {_peer_name(peer): (peer, request) for peer, request in requests}
    pending = PendingCalls(endpoint, by_name, timeout, on_answer)
    # Usually all peers get the same request, which is encoded once.
    distinct = {id(request): request for _, request in by_name.values()}
    encodings = {key: endpoint.encode(request) for key, request in distinct.items()}
    sent: dict[str, _Exchange[Answer]] = {}
    for name, (peer, request) in by_name.items():
        encoded = encodings[id(request)]
        if endpoint.is_frequent and isinstance(peer, transport.PeerClient):
            exchange = _Exchange(peer, endpoint, encoded, timeout)
            if exchange.send_at_once():
                sent[name] = exchange
            else:
                pending.start(name, exchange.answer)
        else:
            pending.start(name, partial(_call, peer, endpoint, encoded, timeout))
    ends_at = clock.monotonic() + INLINE_SECONDS
    for name, exchange in sent.items():
        (pending.run if exchange.is_answered_by(ends_at) else pending.start)(name, exchange.answer)
    return pending


def _peer_name(peer: Peer) -> str:
    return peer.node_id if isinstance(peer, NodeInfo) else peer.name


def _call[Answer](
    peer: Peer, endpoint: Endpoint[Any, Answer], encoded: _Encoded, timeout: float
) -> Answer:
    """Send an encoded request to a node, or to any node of a group, and decode the answer."""
    if isinstance(peer, PeerGroup):
        return _call_any(peer, endpoint, encoded, timeout)
    client = transport.client(peer) if isinstance(peer, NodeInfo) else peer
    return _Exchange(client, endpoint, encoded, timeout, _peer_name(peer)).answer()


def _call_any[Answer](
    group: PeerGroup, endpoint: Endpoint[Any, Answer], encoded: _Encoded, timeout: float
) -> Answer:
    """Try the nodes of a group in turn, and return the first answer or raise the best error."""
    deadline = clock.monotonic() + timeout
    failure: PeerError = PeerUnreachable(f"{group.name} does not answer.")
    for client in sorted(group.clients, key=lambda one: recent_failures.has_failed(one.name)):
        left_seconds = min(deadline - clock.monotonic(), group.node_timeout_seconds)
        if left_seconds <= 0:
            break
        if recent_failures.claim_attempt(client.name, skip_seconds=group.skip_seconds):
            try:
                return _call(client, endpoint, encoded, left_seconds)
            except PeerError as error:
                # A refusal says more than another node's silence.
                failure = failure if isinstance(failure, PeerRefused) else error
    raise failure


class _Exchange[Answer]:
    """One request to one node: a frame if a stream is free and does not break, and else HTTP."""

    def __init__(
        self,
        client: transport.PeerClient,
        endpoint: Endpoint[Any, Answer],
        encoded: _Encoded,
        timeout: float,
        name: str = "",
    ) -> None:
        self._client, self._endpoint, self._timeout = client, endpoint, timeout
        self._name = name or client.name
        self._target, self._body, self._content_type = encoded
        self._tries_frame = endpoint.is_frequent
        self._stream: member_streams.Stream | None = None
        self._response: transport.PeerResponse | None = None

    def send_at_once(self) -> bool:
        """Send the request as a frame if that needs no wait, and return whether it was sent."""
        if len(self._body) <= INLINE_BYTES_MAX:
            with suppress(TimeoutError):
                self._send_frame(INLINE_SECONDS)
        return self._stream is not None

    def is_answered_by(self, ends_at: float) -> bool:
        """Wait for the frame's answer until `ends_at` (monotonic); return whether it came."""
        with suppress(TimeoutError):
            # Rounded, because each other timeout costs a system call.
            self._receive_frame(max(0.001, round(ends_at - clock.monotonic(), 2)))
        return self._response is not None

    def answer(self) -> Answer:
        """Complete the request, and return the decoded answer."""
        return _decode(self._name, self._endpoint, self.finish().body)

    def finish(self) -> transport.PeerResponse:
        """Complete the request, record its outcome in `recent_failures`; return the response."""
        try:
            response = self._send_until_answered()
        except PeerUnreachable as error:
            waited = self._timeout if isinstance(error, PeerTimeout) else math.inf
            recent_failures.record_failure(self._name, timeout_seconds=waited)
            raise
        except PeerError:
            recent_failures.record_response(self._name)
            raise
        recent_failures.record_response(self._name)
        return response

    def _send_until_answered(self) -> transport.PeerResponse:
        """Return the response. After a lost connection, send again while the timeout allows."""
        left_seconds = self._timeout
        deadline = clock.monotonic() + left_seconds
        while True:
            try:
                return self._finish_frame() or self._client.request(
                    self._endpoint.method,
                    self._target,
                    body=self._body,
                    content_type=self._content_type,
                    timeout_seconds=left_seconds,
                )
            except ConnectionLost:
                left_seconds = deadline - clock.monotonic()
                if left_seconds <= 0 or not self._endpoint.is_idempotent:
                    raise

    def _finish_frame(self) -> transport.PeerResponse | None:
        """Send the frame if not yet done, and return its response; None if HTTP must be used."""
        try:
            self._send_frame(self._timeout)
            self._receive_frame(self._timeout)
        except TimeoutError as error:
            if self._stream is not None:
                self._stream.fail()
                self._stream = None
            raise connection_failures.unreachable(
                self._client.address, error, Link.MEMBER
            ) from None
        return self._response and self._client.raise_if_refused(self._response)

    def _send_frame(self, seconds: float) -> None:
        """Try to send the request as a frame. Only the first call has an effect."""
        if self._tries_frame:
            self._tries_frame = False
            self._stream = member_streams.send(self._client, self._target, self._body, seconds)

    def _receive_frame(self, seconds: float) -> None:
        """Wait for the response to a sent frame. If the stream breaks, there is no response."""
        if self._stream is None:
            return
        try:
            self._response = self._stream.receive(seconds)
        except TimeoutError:
            raise
        except OSError:
            # It is sent again, which is safe: all requests between nodes are idempotent.
            self._stream.fail()
        self._stream = None


def _decode[Answer](name: str, endpoint: Endpoint[Any, Answer], body: bytes) -> Answer:
    """Parse the body of a peer's response. Raises `BrokenAnswer` if it has another format."""
    try:
        return endpoint.answer.decode(body)
    except PARSE_ERRORS as error:
        broken = BrokenAnswer(
            f"The answer of {name} to {endpoint.path} is unreadable ({str(error)[:200]}). Check "
            "that this is the cluster port of a node, and which release it runs."
        )
        logger.warning("%s", broken.message)
        raise broken from None
