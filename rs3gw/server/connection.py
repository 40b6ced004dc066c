"""One HTTP/1.1 connection: reads and parses requests, and answers each in turn."""

import enum
import logging
import queue
import select
import socket
from functools import partial
from http import HTTPStatus
from typing import Any

from rs3gw.common import clock, crowd
from rs3gw.common.web.taken_connections import IncompleteRecordError
from rs3gw.server import disk_downloads
from rs3gw.server.file_slice import FileSlice
from rs3gw.server.http_limits import (
    BadRequestError,
    BodyCutOffError,
    ClientGoneError,
    Request,
    ServerLimits,
    WsgiApp,
)
from rs3gw.server.http_parser import RequestParser
from rs3gw.server.request_admission import Admission, Outcome
from rs3gw.server.socket_io import Channel, HandshakeError
from rs3gw.server.transfers import Transfer, Transfers
from rs3gw.server.wsgi_exchange import Exchange

logger = logging.getLogger(__name__)
HEAD_RECEIVE_BYTES = 32 * 1024
RECEIVE_BYTES, RECEIVE_BYTES_MIN = 256 * 1024, 64 * 1024
# In a crowd, a slow body is read when about this much has arrived, instead of packet by packet.
GATHER_BYTES, GATHER_SECONDS_MAX = 48 * 1024, 0.25


class NextStep(enum.Enum):
    """The listener's next action on a connection after a thread has served it.

    PARK waits for input in the selector, AGAIN for a thread, and QUEUE for an admission slot.
    LINGERING_CLOSE discards input for a moment, so that the client can still read the response.
    TAKEN leaves it to the application.
    """

    PARK = enum.auto()
    AGAIN = enum.auto()
    QUEUE = enum.auto()
    TAKEN = enum.auto()
    CLOSE = enum.auto()
    LINGERING_CLOSE = enum.auto()


class ListenerState:
    """The part of a listener that its connections use.

    Attributes:
        admission: None if requests are not limited.
        ready: Connections that wait for a thread.
        is_closing: The server stops, so each connection ends with its next response.
    """

    admission: Admission | None = None
    ready: queue.SimpleQueue[Any]
    transfers: Transfers
    is_closing = False
    answered_count = 0

    def leave_pool(self) -> None:
        """Let another thread take the place of this one, until it has served its connection."""
        raise NotImplementedError


class Connection:
    """A client's connection while it is open.

    Attributes:
        waits_since: When it began to wait for a request, its headers or a slot (monotonic seconds).
        outcome: The admission decision that was made while its request was queued.
        client: Whose share its request counts towards.
    """

    outcome: Outcome | None = None
    client = ""
    _is_new = True
    _is_inside_record = False

    def __init__(
        self, channel: Channel, peer: tuple[str, int], base: dict[str, Any], limits: ServerLimits
    ) -> None:
        self._channel = channel
        self.send, self.close, self.discard_input = channel.send, channel.close, channel.discard
        self.has_input, self.before_piece = channel.has_input, channel.before_piece
        self.peer = peer
        self.limits = limits
        self.waits_since = clock.monotonic()
        self._base = base
        self._parser = RequestParser(limits)

    def fileno(self) -> int:
        """Return the descriptor, for a selector."""
        return self._channel.socket.fileno()

    @property
    def is_overdue(self) -> bool:
        """Whether the idle timeout or the header timeout has expired."""
        limits = self.limits
        is_inside = self._parser.is_inside_head or not self._channel.is_ready
        limit = limits.head_timeout_seconds if is_inside else limits.idle_timeout_seconds
        return clock.monotonic() - self.waits_since > limit

    @property
    def is_idle(self) -> bool:
        """Whether no part of a request was received, and none is expected at once."""
        if self._parser.requests or self._is_inside_record:
            return False
        waited_seconds = clock.monotonic() - self.waits_since
        return not self._is_new or waited_seconds > self.limits.first_request_seconds

    def abort(self) -> None:
        """Shut the socket down while another thread is serving it."""
        try:
            self._channel.socket.shutdown(socket.SHUT_RDWR)
        except OSError:
            logger.debug("the connection has ended already", exc_info=True)

    def serve(self, app: WsgiApp, listener: ListenerState) -> NextStep:
        """Answer requests for as long as they follow each other quickly."""
        turn_ends = clock.monotonic() + self.limits.turn_seconds
        try:
            while True:
                request = self._next_request(listener)
                if isinstance(request, NextStep):
                    return request
                step = self._admit_and_respond(app, request, listener)
                if step is not None:
                    return step
                if not listener.ready.empty() and clock.monotonic() > turn_ends:
                    return self._end_turn()
        except BadRequestError as error:
            return self.refuse(error.status)
        except HandshakeError:
            return NextStep.LINGERING_CLOSE
        except OSError:
            return NextStep.CLOSE

    def _end_turn(self) -> NextStep:
        # The selector does not report data that was already read from the socket.
        parser = self._parser
        has_more = parser.requests or parser.failure or self._channel.is_ended
        return NextStep.AGAIN if has_more else NextStep.PARK

    def _next_request(self, listener: ListenerState) -> Request | NextStep:
        """Return the next request whose head is complete, or what to do without one."""
        parser = self._parser
        while not parser.requests or not parser.requests[0].is_head_complete:
            if parser.failure is not None:
                raise parser.failure
            was_inside, was_ready = bool(parser.requests), self._channel.is_ready
            try:
                data = self._channel.receive(
                    self.limits.linger_seconds,
                    HEAD_RECEIVE_BYTES,
                    nonblocking=not listener.ready.empty(),
                )
            except IncompleteRecordError:
                # The end of a handshake is not the start of a request.
                self._is_inside_record = was_ready or not self._channel.is_ready
                return NextStep.PARK
            except BlockingIOError:
                return NextStep.PARK
            if not data:
                return NextStep.CLOSE
            self._is_new = self._is_inside_record = False
            parser.feed(data)
            if not was_inside:
                self.waits_since = clock.monotonic()
            elif self.is_overdue:
                raise BadRequestError(408)
        request = parser.requests[0]
        if parser.failure is not None and not request.is_complete:
            raise parser.failure
        return request

    def _admit_and_respond(
        self, app: WsgiApp, request: Request, listener: ListenerState
    ) -> NextStep | None:
        """Answer, queue or reject one request; return None if the next one may follow."""
        listener.answered_count += 1
        admission = listener.admission
        outcome = Outcome.EXEMPT if admission is None else admission.admit(self, request)
        if outcome is Outcome.WAIT:
            return NextStep.QUEUE
        keeps_alive = request.keeps_alive
        if outcome is Outcome.SHED:
            assert admission is not None
            app, keeps_alive = admission.config.shed_app, keeps_alive and request.is_complete
        environ = self._channel.environ
        base = {**self._base, **environ} if environ else self._base
        slots = admission if outcome is Outcome.RUN else None
        leave = partial(self._step_aside, listener, slots)
        transfer = self._channel.transfer = Transfer(listener.transfers, self.client, leave)
        try:
            if slots and not request.is_complete and _is_large(request):
                transfer.begin_upload()
            exchange = Exchange(self, request, transfer, keeps_alive=keeps_alive)
            keeps_alive = exchange.run(app, base, listener)
            if not keeps_alive or not (request.is_complete or self.drain(request)):
                is_fully_read = request.is_complete and self._parser.failure is None
                return NextStep.CLOSE if is_fully_read else NextStep.LINGERING_CLOSE
        finally:
            self._channel.transfer = None
            if transfer.is_aside:
                if admission:
                    admission.end_transfer(self.client)
                transfer.end()
            elif slots and (waiter := slots.release(self.client)):
                listener.ready.put(waiter)
        if exchange.connection_handler is not None:
            exchange.connection_handler(self._channel)
            return NextStep.TAKEN
        self._parser.requests.popleft()
        self.waits_since = clock.monotonic()
        return self._end_turn() if transfer.is_aside else None

    def _step_aside(self, listener: ListenerState, slots: Admission | None) -> None:
        if slots and (waiter := slots.release(self.client, steps_aside=True)):
            listener.ready.put(waiter)
        elif not slots and listener.admission:
            listener.admission.begin_transfer(self.client)
        listener.leave_pool()

    def _receive_piece(self, request: Request, timeout_seconds: float) -> memoryview:
        """Return the next bytes of a body. Raises as `Channel.receive` does."""
        channel, transfer = self._channel, self._channel.transfer
        assert transfer is not None
        transfer.let_others_go()
        try:
            return channel.receive(0, _piece_bytes(request), nonblocking=True)
        except BlockingIOError as error:
            if isinstance(error, IncompleteRecordError):
                raise
        transfer.wait(channel.socket, select.POLLIN, timeout_seconds, _gather_seconds(request))
        return channel.receive(0, _piece_bytes(request), nonblocking=True)

    def drain(self, request: Request, bytes_max: int = 0) -> bool:
        """Discard the unread rest of a small body; return False for a large or slow one."""
        bytes_max = bytes_max or self.limits.drain_bytes_max
        deadline = clock.monotonic() + self.limits.drain_timeout_seconds
        start_bytes = request.body_bytes
        while not request.is_complete:
            request.body.clear()
            left_seconds = deadline - clock.monotonic()
            drained_bytes = request.body_bytes - start_bytes
            if left_seconds <= 0 or drained_bytes > bytes_max:
                return False
            if self._parser.failure is not None:
                return False
            try:
                data = self._receive_piece(request, left_seconds)
            except IncompleteRecordError:
                continue
            except BlockingIOError:
                return False
            if not data:
                return False
            self._parser.feed(data)
        return True

    def receive_body(self, request: Request) -> None:
        """Wait for more of a request's body, or raise `BodyCutOffError`."""
        if self._parser.failure is not None:
            raise BodyCutOffError("the body is malformed")
        pause_seconds = self.limits.progress_timeout_seconds
        if request.waited_seconds > pause_seconds and self._is_too_slow(request):
            raise BodyCutOffError("the body arrives too slowly")
        transfer = self._channel.transfer
        assert transfer is not None
        started = clock.monotonic() - transfer.queued_seconds
        try:
            data = self._receive_piece(request, pause_seconds)
        except IncompleteRecordError:
            return
        except BlockingIOError:
            raise BodyCutOffError("the body stopped arriving") from None
        except OSError as error:
            raise BodyCutOffError("the client disconnected before its body was complete") from error
        finally:
            request.waited_seconds += clock.monotonic() - transfer.queued_seconds - started
        if data:
            self._parser.feed(data)
        elif not request.is_complete:
            raise BodyCutOffError("the client closed before its body was complete")
        if request.is_complete:
            transfer.finish_body()

    def _is_too_slow(self, request: Request) -> bool:
        """Return whether a body arrives below the minimum rate, as in a Slowloris attack."""
        rate_min = self.limits.body_rate_min
        due_seconds = request.body_bytes / rate_min if rate_min else float("inf")
        return request.waited_seconds > self.limits.progress_timeout_seconds + due_seconds

    def send_file(self, part: FileSlice, length: int) -> None:
        try:
            if part.read_other_copy is None:
                self._channel.send_file(part, length)
            else:
                disk_downloads.send(self._channel, part, length)
        except (BlockingIOError, ConnectionError) as error:
            raise ClientGoneError("the client stopped reading the response") from error

    def refuse(self, status: int) -> NextStep:
        """Send an HTTP error without calling the application."""
        phrase = HTTPStatus(status).phrase
        body = f"{status} {phrase}\n".encode()
        head = (
            f"HTTP/1.1 {status} {phrase}\r\nContent-Type: text/plain\r\n"
            f"Content-Length: {len(body)}\r\nConnection: close\r\n\r\n"
        )
        return self.send_final(head.encode() + body)

    def time_out(self) -> NextStep:
        """End a connection after a timeout; an incomplete request gets a 408."""
        return self.refuse(408) if self._parser.is_inside_head else NextStep.CLOSE

    def send_final(self, data: bytes) -> NextStep:
        """Send a short final response without blocking."""
        try:
            self._channel.send_now(data)
        except OSError:
            logger.debug("an error response could not be sent", exc_info=True)
            return NextStep.CLOSE
        return NextStep.LINGERING_CLOSE

    def begin_close(self) -> bool:
        self.waits_since = clock.monotonic()
        return self._channel.begin_close()


def _is_large(request: Request) -> bool:
    return request.content_length is None or request.content_length > RECEIVE_BYTES


def _piece_bytes(request: Request) -> int:
    if request.wanted_bytes >= crowd.PIECE_BYTES_MAX and not crowd.is_present():
        return crowd.PIECE_BYTES_MAX
    return crowd.piece_bytes(RECEIVE_BYTES, at_least=RECEIVE_BYTES_MIN)


def _gather_seconds(request: Request) -> float:
    """Return how long the next piece of a slow body takes to arrive; 0 to read it at once."""
    if request.waited_seconds < GATHER_SECONDS_MAX or not crowd.is_present():
        return 0.0
    wanted_bytes = GATHER_BYTES
    if request.content_length is not None:
        wanted_bytes = min(wanted_bytes, request.content_length - request.body_bytes)
    return min(GATHER_SECONDS_MAX, request.waited_seconds * wanted_bytes / (request.body_bytes + 1))
