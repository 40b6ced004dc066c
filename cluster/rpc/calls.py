"""Calls an endpoint of one peer, or of several at once.

Every call ends in a response of the declared type, or in one of three errors:

- `PeerUnreachable`: no connection, or silence for the timeout. The peer is now failing; see
  `recent_failures`. It may still have carried out the request.
- `PeerRefused`: a status of 400 or more. So is an endpoint that its level lacks.
- `BrokenAnswer`: the response does not have the declared format.

Within its timeout, a request whose connection is lost is sent again over a new one. So it ends soon
after a network cut does; see `cluster.member_sockets`.
"""

import logging
import math
import threading
from collections.abc import Callable, Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from functools import partial
from typing import Any, Generic, TypeVar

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
Request = TypeVar("Request")
Answer = TypeVar("Answer")
_Encoded = tuple[str, bytes, str]
# `start_calls` itself sends frames that fit any socket's buffer, and waits so long for answers.
INLINE_BYTES_MAX = 8192
INLINE_SECONDS = 0.05


@dataclass(frozen=True, slots=True)
class PeerGroup:
    """Nodes of which any may respond, such as a paired region. They share the timeout of a call.

    They are tried in order, those that are failing last.

    Attributes:
        node_timeout_seconds: The most that one node gets of the timeout.
        skip_seconds: Try a failing node only once in this time, so that few callers wait for it.
    """

    name: str
    clients: Sequence[transport.PeerClient]
    node_timeout_seconds: float = math.inf
    skip_seconds: float = 0.0


Peer = NodeInfo | transport.PeerClient | PeerGroup


@dataclass(frozen=True, slots=True)
class Replies(Generic[Answer]):
    """The results of calls by the peer's name: its node id, else its address, or the group's name.

    A peer is in neither `answers` nor `errors` if the wait ended early.
    """

    answers: dict[str, Answer] = field(default_factory=dict)
    errors: dict[str, PeerError] = field(default_factory=dict)
    round_trip_seconds: dict[str, float] = field(default_factory=dict)

    def refused_with(self, status: int) -> list[str]:
        return [
            name
            for name, error in self.errors.items()
            if isinstance(error, PeerRefused) and error.status == status
        ]


def call(
    peer: Peer,
    endpoint: Endpoint[Request, Answer],
    request: Request,
    *,
    timeout_seconds: float | None = None,
) -> Answer:
    """Send a request in this thread and return the response; raises `PeerError`."""
    timeout = endpoint.timeout_seconds if timeout_seconds is None else timeout_seconds
    return _call(peer, endpoint, endpoint.encode(request), timeout)


def call_with_headers(
    client: transport.PeerClient,
    endpoint: Endpoint[Request, Answer],
    request: Request,
) -> tuple[Answer, Mapping[str, str]]:
    """Like `call`, with the headers by lower-case name."""
    encoded, timeout = endpoint.encode(request), endpoint.timeout_seconds
    response = _Exchange(client, endpoint, encoded, timeout).finish()
    return _decode(client.name, endpoint, response.body), response.headers


def call_many(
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


class PendingCalls(Generic[Answer]):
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
        """Return the results when all are there, `until` is true, or the time is up."""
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
        found = f"does not answer within {self._timeout_seconds:g} s"
        return PeerTimeout.at(name, Diagnosis(Cause.NETWORK, found, NO_ANSWER_ADVICE))

    def run(self, name: str, get_answer: Callable[[], Answer]) -> None:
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


def start_calls(
    endpoint: Endpoint[Request, Answer],
    requests: Iterable[tuple[Peer, Request]],
    *,
    timeout_seconds: float | None = None,
    on_answer: Callable[[str, Answer], None] | None = None,
) -> PendingCalls[Answer]:
    """Send each peer its own request; `on_answer` also gets late responses.

    It waits only for frames, and only briefly: waking other threads would cost more than they do.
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


def _call(peer: Peer, endpoint: Endpoint[Any, Answer], encoded: _Encoded, timeout: float) -> Answer:
    if isinstance(peer, PeerGroup):
        return _call_any(peer, endpoint, encoded, timeout)
    client = transport.client(peer) if isinstance(peer, NodeInfo) else peer
    return _Exchange(client, endpoint, encoded, timeout, _peer_name(peer)).answer()


def _call_any(
    group: PeerGroup, endpoint: Endpoint[Any, Answer], encoded: _Encoded, timeout: float
) -> Answer:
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


class _Exchange(Generic[Answer]):
    """A request to one node: as a frame if a stream is free and stays whole, else by HTTP."""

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
        """Send it as a frame if that needs no wait; return whether it was sent."""
        if len(self._body) <= INLINE_BYTES_MAX:
            with suppress(TimeoutError):
                self._send_frame(INLINE_SECONDS)
        return self._stream is not None

    def is_answered_by(self, ends_at: float) -> bool:
        with suppress(TimeoutError):
            # Rounded, because each other timeout costs a system call.
            self._receive_frame(max(0.001, round(ends_at - clock.monotonic(), 2)))
        return self._response is not None

    def answer(self) -> Answer:
        return _decode(self._name, self._endpoint, self.finish().body)

    def finish(self) -> transport.PeerResponse:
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
        """Return the response; replace each lost connection while the timeout has not passed."""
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
        if self._tries_frame:
            self._tries_frame = False
            self._stream = member_streams.send(self._client, self._target, self._body, seconds)

    def _receive_frame(self, seconds: float) -> None:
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


def _decode(name: str, endpoint: Endpoint[Any, Answer], body: bytes) -> Answer:
    try:
        return endpoint.answer.decode(body)
    except PARSE_ERRORS as error:
        broken = BrokenAnswer(
            f"The answer of {name} to {endpoint.path} is unreadable ({str(error)[:200]}). Check "
            "that this is the cluster port of a node, and which release it runs."
        )
        logger.warning("%s", broken.message)
        raise broken from None
