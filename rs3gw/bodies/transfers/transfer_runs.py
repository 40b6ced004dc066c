"""Carries out transfers with as many requests at once as the line to each peer needs.

The transfers of a process share a window for each peer. Large bodies have one of their own, and so
have each disk that a repair reads and what waits for a bandwidth limit, so none delays the others.
Within a window, the oldest transfer goes first: if all advanced together, they would end together
and leave the line empty.
"""

import itertools
import math
import threading
from collections.abc import Callable, Iterable, Iterator, Sequence
from concurrent.futures import Future
from dataclasses import dataclass, field
from functools import partial

from cluster import round_trips
from cluster.errors import PeerError
from cluster.rpc import peer_threads
from rs3gw.bodies.body_endpoints import SPANS_PATH, SpanResults
from rs3gw.bodies.core import transfer_window
from rs3gw.bodies.core.body_spans import Span
from rs3gw.bodies.core.transfer_window import TransferWindow
from rs3gw.bodies.errors import TransferInterrupted
from rs3gw.bodies.transfers.body_transfers import Pull, Push, Transfer
from rs3gw.common import clock, process_state
from rs3gw.storage.disks import disk_list

POLL_SECONDS = 0.25
# When a transfer must end, its requests get this long to finish, which keeps their connections.
GRACE_SECONDS = 1.0


@dataclass(frozen=True, slots=True, kw_only=True)
class Pacing:
    """How fast transfers may go, and when they must end.

    Attributes:
        paced: Passes chunks on within the limit, and gives up when its second argument says so.
        bytes_per_second: The limit now.
        name: Tells the limit from others.
        must_end: Asked several times a second by the thread that runs the transfers.
    """

    paced: Callable[[Iterable[bytes], Callable[[], bool]], Iterable[bytes]] = lambda c, _: c
    bytes_per_second: Callable[[], float] = lambda: math.inf
    name: str = ""
    must_end: Callable[[], bool] = lambda: False


@dataclass(slots=True)
class _SharedWindow:
    """A window, and the tickets of the transfers that wait for room in it."""

    window: TransferWindow = field(default_factory=TransferWindow)
    tickets: set[int] = field(default_factory=set)


_windows: dict[peer_threads.Key, _SharedWindow] = process_state.resettable({})
_changed = threading.Condition()
_tickets = itertools.count()


def _window_key(
    address: str, *, is_large: bool, is_push: bool, limit: str, disk_id: str = ""
) -> peer_threads.Key:
    return address, "PUT" if is_push else "GET", f"{SPANS_PATH} {is_large} {limit} {disk_id}"


def window_bytes(address: str, *, is_large: bool) -> int:
    """Return how many bytes keep the line to a peer busy, as far as this process has found out."""
    shared = _windows.get(_window_key(address, is_large=is_large, is_push=True, limit=""))
    return transfer_window.START_BYTES if shared is None else shared.window.size_bytes


def run(transfers: Sequence[Transfer], pacing: Pacing) -> None:
    """Return when each transfer is complete or has its `error`, and no request is left."""
    runs = [_Run(transfer, pacing) for transfer in transfers]
    try:
        while runs := [one for one in runs if not one.is_over()]:
            must_end, limit = pacing.must_end(), pacing.bytes_per_second()
            for one in runs:
                if must_end:
                    one.end(TransferInterrupted())
                one.advance(limit)
            peer_threads.release_database()
            with _changed:
                if not any(one.can_advance(limit) for one in runs):
                    _changed.wait(POLL_SECONDS)
    finally:
        for one in runs:
            one.end(TransferInterrupted())


class _Run:
    """The requests of one transfer."""

    def __init__(self, transfer: Transfer, pacing: Pacing) -> None:
        self._transfer, self._pacing = transfer, pacing
        address = transfer.client.address
        disk = transfer.disk if isinstance(transfer, Pull) else None
        has_limit = pacing.bytes_per_second() < math.inf
        self._key = _window_key(
            address,
            is_large=transfer.is_large,
            is_push=isinstance(transfer, Push),
            limit=pacing.name if has_limit else "",
            disk_id=disk.disk_id if disk else "",
        )
        shared = _windows.setdefault(self._key, _SharedWindow())
        self._window, self._waiting_tickets = shared.window, shared.tickets
        self._window.round_trip_seconds = round_trips.seconds_to(address)
        if disk is None:
            # The peer probably has as many disks as this node.
            disks = len(disk_list.all_disks())
            self._window.connections_min = max(transfer_window.CONNECTIONS_MIN, disks)
        else:
            self._window.suit_repair(
                disk.disk_count, is_large=transfer.is_large, has_limit=has_limit
            )
        self._request_bytes_max = transfer_window.REQUEST_BYTES_MAX
        if transfer.awaited_bytes:
            self._window.prefers_whole_bodies = transfer.is_large
            self._request_bytes_max = self._window.request_bytes_max(transfer.awaited_bytes)
        self._ticket, self._bytes_on_ticket = next(_tickets), 0
        self._requests: dict[Future[tuple[SpanResults, int]], Sequence[Span]] = {}
        self._cut_at = math.inf

    def is_over(self) -> bool:
        return not self._requests and not self._transfer.has_requests()

    def can_advance(self, limit: float) -> bool:
        has_answer = any(request.done() for request in self._requests)
        return has_answer or self.is_over() or self._next_request_bytes(limit) > 0

    def end(self, error: BaseException) -> None:
        if self._transfer.error is None:
            self._transfer.error = error
            self._cut_at = clock.monotonic() + GRACE_SECONDS
        self._leave_queue()

    def advance(self, limit: float) -> None:
        """Record the answers that have come, and start the next request if there is room."""
        round_trips.record_use(self._transfer.client.address)
        for request in [request for request in self._requests if request.done()]:
            spans = self._requests.pop(request)
            if error := request.exception():
                self.end(error)
            else:
                self._transfer.record(spans, *request.result())
        if spans := self._reserve(limit):
            request = peer_threads.start(self._key, partial(self._move, spans))
            self._requests[request] = spans
            request.add_done_callback(partial(self._release, spans, clock.monotonic()))

    def _next_request_bytes(self, limit: float) -> int:
        if not self._transfer.has_requests():
            return 0
        is_next = all(self._ticket <= ticket for ticket in self._waiting_tickets)
        if not is_next:
            return 0
        return min(self._request_bytes_max, self._window.next_request_bytes(limit))

    def _reserve(self, limit: float) -> Sequence[Span]:
        spans: Sequence[Span] = ()
        with _changed:
            if target_bytes := self._next_request_bytes(limit):
                spans = self._transfer.take_request(target_bytes)
                self._window.begin(_length(spans))
                self._bytes_on_ticket += _length(spans)
            if self._bytes_on_ticket >= self._window.size_bytes:
                self._leave_queue()
                self._ticket, self._bytes_on_ticket = next(_tickets), 0
            if self._transfer.has_requests():
                self._waiting_tickets.add(self._ticket)
            else:
                self._leave_queue()
        return spans

    def _leave_queue(self) -> None:
        with _changed:
            if self._ticket in self._waiting_tickets:
                self._waiting_tickets.remove(self._ticket)
                _changed.notify_all()

    def _release(
        self, spans: Sequence[Span], started_at: float, request: Future[tuple[SpanResults, int]]
    ) -> None:
        has_failed = isinstance(request.exception(), PeerError)
        with _changed:
            self._window.end(_length(spans), None if has_failed else clock.monotonic() - started_at)
            _changed.notify_all()

    def _move(self, spans: Sequence[Span]) -> tuple[SpanResults, int]:
        """Carry out a request, in a thread of its own; also return its bytes on the line."""
        wire_bytes = 0

        def is_cut() -> bool:
            return clock.monotonic() >= self._cut_at

        def paced(chunks: Iterable[bytes]) -> Iterator[bytes]:
            nonlocal wire_bytes
            for chunk in self._pacing.paced(chunks, is_cut):
                if is_cut():
                    raise TransferInterrupted
                wire_bytes += len(chunk)
                peer_threads.release_database()
                yield chunk
                peer_threads.release_database()

        return self._transfer.move(spans, paced), wire_bytes


def _length(spans: Sequence[Span]) -> int:
    return sum(span.length for span in spans)
