"""Keeps several batches on their way to a distant peer, so that round trips cost no throughput.

Such batches may be applied in any order. So only changes of different keys overlap: a batch with a
change of a bucket or a setting, or of a key that is under way, waits for those before it.
"""

import math
import threading
from collections.abc import Callable, Sequence
from concurrent.futures import FIRST_COMPLETED, Future, wait
from contextvars import Context, copy_context
from dataclasses import dataclass, field
from types import TracebackType
from typing import Self

from cluster import round_trips
from cluster.rpc import peer_threads
from cluster.transport import PeerClient
from replication.log.core import batch_results
from replication.log.core.batch_encoding import ItemResult
from replication.log.entry_conversion import KEY_KINDS
from replication.log.member_endpoints import EVENTS
from replication.log.senders import OutgoingEvent, Send, Sender
from replication.log.sending import deliveries, throttling
from replication.log.sending.event_transport import PeerSender
from replication.log.sending.link_breakers import LinkKey
from rs3gw.bodies.body_reads import is_inline
from rs3gw.bodies.core.transfer_window import MEDIUM_BYTES_MAX
from rs3gw.bodies.transfers import transfer_runs
from rs3gw.common import clock

BATCHES_MAX = 8
# Batches that leave together would also be applied together, with the line empty meanwhile. So a
# lane sends them a little faster than they are answered, and at first with this gap.
FIRST_GAP_SECONDS = 0.15
# The bytes of so many full batches are allowed at first; slow answers lower that to one.
FIRST_BATCHES = 3
POLL_SECONDS = 1.0
SLOW_SECONDS = 3.0
ROUND_TRIP_SECONDS_PER_BATCH = 0.012
BATCH_BYTES = 4 * 2**20
# Gets the bytes that were sent, and the results.
OnAnswer = Callable[[int, list[ItemResult]], None]


def client_for_overlap(sender: Sender) -> PeerClient | None:
    """Return the peer of a sender; None for an S3 endpoint."""
    inner = getattr(sender, "inner", sender)
    return inner.client if isinstance(inner, PeerSender) else None


def count_for_batch(client: PeerClient, parcels: Sequence[OutgoingEvent], limit: float) -> int:
    """Return how many of these events make a batch: their bodies fill half of the peer's window.

    Under a `limit`, in bytes a second, a batch takes about a second.
    """
    sizes = [parcel.event.body_size_bytes for parcel in parcels]
    window_bytes = transfer_runs.window_bytes(client.address, is_large=sizes[0] > MEDIUM_BYTES_MAX)
    bytes_max = int(max(throttling.BATCH_BYTES_MIN, min(max(BATCH_BYTES, window_bytes / 2), limit)))
    inline_sizes = [size if is_inline(size) else 0 for size in sizes]
    return min(
        batch_results.plan_transfer(some, inline_max_bytes=most, total_max_bytes=most)
        for some, most in ((sizes, bytes_max), (inline_sizes, BATCH_BYTES))
    )


@dataclass(frozen=True, slots=True)
class _Contents:
    """`keys` is None if it changes more than keys. Limits count `request_bytes` only afterwards."""

    keys: frozenset[str] | None
    request_bytes: int
    has_files: bool

    @classmethod
    def of(cls, parcels: Sequence[OutgoingEvent]) -> Self:
        events = [parcel.event for parcel in parcels]
        inline = [event.body_size_bytes for event in events if is_inline(event.body_size_bytes)]
        has_only_keys = all(event.kind in KEY_KINDS for event in events)
        return cls(
            frozenset(event.key for event in events) if has_only_keys else None,
            sum(inline) + len(events) * throttling.EVENT_BYTES,
            len(inline) < len(events),
        )

    def may_overlap(self, other: _Contents) -> bool:
        return self.keys is not None and other.keys is not None and self.keys.isdisjoint(other.keys)


@dataclass(frozen=True, slots=True, eq=False)
class _Batch:
    contents: _Contents
    answer: Future[tuple[int, list[ItemResult]]]
    on_answer: OnAnswer
    started_at: float
    others_at_start: int
    # An answer is logged during a later batch, but with the request id of its own.
    context: Context = field(default_factory=copy_context)

    def pass_on(self) -> None:
        self.context.run(self.on_answer, *self.answer.result())


class BatchesInFlight:
    """The batches of one lane, stream or job. Leaving its `with` block waits for all of them.

    Its methods call `on_answer` in the caller's thread, and raise the errors of the batches.

    Args:
        is_ordered: Answers are passed on in the order of their batches, and none after an error.
        on_wait: Called every second while it waits.
    """

    def __init__(
        self,
        sender: Sender,
        link: LinkKey,
        *,
        is_ordered: bool = False,
        on_wait: Callable[[], None] = lambda: None,
    ) -> None:
        self._on_wait = on_wait
        self._sender, self._link, self._is_ordered = sender, link, is_ordered
        self._batches: list[_Batch] = []
        self._allowed = FIRST_BATCHES
        self._gap_seconds = FIRST_GAP_SECONDS
        self.has_failed = False

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, _: object, __: TracebackType | None
    ) -> None:
        try:
            if kind is None:
                self.wait_for_all()
        finally:
            left, self._batches = self._batches, []
            self.has_failed = bool(left)
            for batch in left:
                if batch.answer.exception() is None and not self._is_ordered:
                    batch.pass_on()

    def is_empty(self) -> bool:
        return not self._batches

    def wait_for_room(self, parcels: Sequence[OutgoingEvent], limit: float = math.inf) -> None:
        """Wait until these events may be sent, under a `limit` in bytes a second."""
        self.wait_for_any(0.0)
        if self._batches:
            contents = _Contents.of(parcels)
            while self._batches and not self._has_room(contents, limit):
                self.wait_for_any()
        while self._batches and self._is_ordered:
            due_at = self._batches[-1].started_at + self._gap_seconds
            if clock.monotonic() >= due_at:
                break
            self.wait_for_any(due_at - clock.monotonic())

    def start(
        self,
        parcels: Sequence[OutgoingEvent],
        send: Send,
        on_answer: OnAnswer,
        *,
        is_last: bool = False,
    ) -> None:
        """Send a batch, after `wait_for_room`; with `is_last`, wait for all answers."""
        client = client_for_overlap(self._sender)
        if client is None or (not self._batches and (is_last or not parcels)):
            self.wait_for_all()
            on_answer(*send())
            return
        # Each caller has threads of its own, so small changes never queue behind large bodies.
        key = client.address, EVENTS.method, f"{EVENTS.path} {threading.get_ident()}"
        answer = peer_threads.start(key, send)
        self._batches.append(
            _Batch(_Contents.of(parcels), answer, on_answer, clock.monotonic(), len(self._batches))
        )
        if is_last:
            self.wait_for_all()

    def wait_for_all(self) -> None:
        while self._batches:
            self.wait_for_any()

    def wait_for_any(self, seconds_max: float = POLL_SECONDS) -> None:
        """Pass on the answers that come next, if any come in this time."""
        awaited = self._batches[:1] if self._is_ordered else list(self._batches)
        if awaited:
            if seconds_max:
                peer_threads.release_database()
            wait([batch.answer for batch in awaited], seconds_max, FIRST_COMPLETED)
            self._on_wait()
        for batch in (batch for batch in awaited if batch.answer.done()):
            self._batches.remove(batch)
            seconds = clock.monotonic() - batch.started_at
            self._gap_seconds = seconds / (max(batch.others_at_start, len(self._batches)) + 2)
            step = 2 if seconds < SLOW_SECONDS else -1
            self._allowed = min(BATCHES_MAX, max(1, self._allowed + step))
            batch.pass_on()

    def _has_room(self, contents: _Contents, limit: float) -> bool:
        client, others = client_for_overlap(self._sender), [b.contents for b in self._batches]
        if client is None:
            return False
        for_distance = int(round_trips.seconds_to(client.address) / ROUND_TRIP_SECONDS_PER_BATCH)
        # Even nearby, the next bodies are sent while the peer applies a batch.
        needed = 1 + for_distance + (contents.has_files and not self._is_ordered)
        bytes_max = min(limit, self._allowed * BATCH_BYTES)
        return (
            len(others) < deliveries.window(self._link).of(min(needed, BATCHES_MAX))
            and all(map(contents.may_overlap, others))
            and sum(one.request_bytes for one in (contents, *others)) <= bytes_max
        )
