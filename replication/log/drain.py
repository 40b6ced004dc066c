"""Sends the changes of a lane to its destination, batch after batch.

While the destination takes in a batch, this end records the outcome of the batch before it and
prepares the next one. An event that the destination does not take gets a row in `Delivery`, so it
never blocks the others. If a whole request fails, the lane backs off. Large bodies are left to
`replication.log.large_transfers`.

Each commit waits for the disk, which the writes of clients need too. So the lane's row is saved a
few times a second only, in a thread of its own, and a worker that has sent everything watches the
log for a moment before it gives the lane back. After a crash some events are sent twice; their
receiver recognises them.
"""

import contextlib
import logging
import random
import threading
from collections.abc import Callable, Collection, Sequence
from concurrent.futures import Future, ThreadPoolExecutor, wait
from contextvars import copy_context
from dataclasses import dataclass
from datetime import timedelta
from functools import partial

from django.conf import settings
from django.db import connection
from django.db.models import F

from cluster import transport as cluster_transport
from cluster.services import LeaveProgress
from replication.log import (
    deliveries,
    doorbell,
    flow_control,
    lanes,
    large_transfers,
    links,
    outbox,
    rates,
    transport,
)
from replication.log.core import lanes as core
from replication.log.core.circuit_breaker import Permission
from replication.log.core.envelope import ItemResult
from replication.log.errors import ControlError
from replication.log.outbox import LogEntry
from replication.log.routes import route_of
from replication.log.senders import Parcel, Route, Sender
from replication.log.transport import PeerSender
from replication.models import Delivery, DeliveryState, DestinationKind, Lane
from rs3gw.common import clock, database, identity, request_ids, stopping
from rs3gw.common.database import release_connections
from rs3gw.common.log_lines import fields
from rs3gw.storage import commit

SAVE_SECONDS = 0.25
WATCH_SECONDS = 0.5
# Half of the threads, so that lanes with changes never wait for a thread that only watches.
_watching = threading.BoundedSemaphore(max(1, settings.RS3GW_WORKER_THREADS // 2))
_writer = ThreadPoolExecutor(max_workers=1, thread_name_prefix="lane-rows")
BATCH_BODY_BYTES_MAX = 4 * 2**20
# To ask a member what it has costs as much as sending it this many changes once more.
UNASKED_EVENTS_MAX = 20
_ANY_RETRY = (
    "SELECT 1 FROM replication_delivery WHERE lane_id = %s AND state = 'retry' AND stream = '' "
    "LIMIT 1"
)
NOT_MEANT = "It is not meant for this destination any more."
Retries = Sequence[tuple[Delivery, Parcel]]
# Sends a batch; returns the bytes sent and the result of each event.
Send = Callable[[], tuple[int, list[ItemResult]]]
logger = logging.getLogger(__name__)
DRAIN_SECONDS_MAX = 50.0
FINISH_STALL_SECONDS_MAX = 600.0
FINISH_TURN_SECONDS = 1.0
FINISH_PAUSE_SECONDS = 0.2
LIMIT_SLEEP_SECONDS_MAX = 0.25


class LeasedLane:
    """A lane that this worker has leased, with the progress that its row does not show yet."""

    def __init__(self, lane: Lane) -> None:
        self.lane = lane
        self.link = links.of_lane(lane)
        self.delivered = 0
        self._events = 0
        self._lag_seconds = 0.0
        self._is_changed = False
        self._saved_at = clock.monotonic()
        self._writing: Future[bool] | None = None

    def advance(self, cursor: int, events: int, lag_seconds: float = 0.0) -> None:
        """Note that the destination has all events up to a position.

        Args:
            events: How many events it took now.
            lag_seconds: Age of the oldest of them.

        Raises:
            NotTried: Another worker has taken the lane; noticed when the row is saved.
        """
        self.lane.cursor = cursor
        self._events += events
        self._lag_seconds = lag_seconds
        self._is_changed = True
        if clock.monotonic() - self._saved_at >= SAVE_SECONDS:
            self._save_in_background()

    def save(self) -> None:
        """Save the progress and renew the lease.

        Raises:
            NotTried: Another worker has taken the lane.
        """
        self._finish_writing()
        if self._is_changed and not _write(self.lane, self._progress()):
            raise _lease_lost()

    def _save_in_background(self) -> None:
        if connection.in_atomic_block:
            self.save()
        elif self._writing is None or self._writing.done():
            self._finish_writing()
            self._writing = _writer.submit(_write_in_thread, self.lane, self._progress())

    def _finish_writing(self) -> None:
        """Wait for the save under way, so that an older cursor never replaces a newer one."""
        writing, self._writing = self._writing, None
        if writing is not None and not writing.result(lanes.LEASE_SECONDS):
            raise _lease_lost()

    def close(self) -> None:
        if self._writing is not None:
            wait([self._writing], lanes.LEASE_SECONDS)
        lanes.release(self.lane, **(self._progress() if self._is_changed else {}))

    def wait_for_more(self) -> bool:
        """Wait a moment for new changes; return whether there are any and the lease still holds."""
        lane = self.lane
        if not _watching.acquire(blocking=False):
            return False
        try:
            return doorbell.wait_until(
                lambda: outbox.last_position(lane.shard) > lane.cursor, lane.shard, WATCH_SECONDS
            ) and lanes.is_leased(lane)
        finally:
            _watching.release()

    def _progress(self) -> dict[str, object]:
        """Return the changes to the lane's row; they count as saved."""
        events, self._events, self._is_changed = self._events, 0, False
        # The row is not read again during the lease, so this copy must forget old errors too.
        self.lane.attempts, self.lane.last_error = 0, ""
        self._saved_at = clock.monotonic()
        return {
            "cursor": self.lane.cursor,
            "events_delivered": F("events_delivered") + events,
            "attempts": 0,
            "next_attempt_at": None,
            "last_error": "",
            "last_success_at": clock.utcnow(),
            "last_lag_seconds": self._lag_seconds,
            **rates.unsaved(self.lane),
        }


def _write(lane: Lane, progress: dict[str, object]) -> bool:
    """Save progress and renew the lease; return False if the lease was lost."""
    lease_until = clock.utcnow() + timedelta(seconds=lanes.LEASE_SECONDS)
    return lanes.update_leased(lane, lease_until=lease_until, **progress)


def _write_in_thread(lane: Lane, progress: dict[str, object]) -> bool:
    try:
        # A commit of its own would keep all writers out until the disk has synced it.
        return commit.run(partial(_write, lane, progress))
    finally:
        release_connections()


def _lease_lost() -> links.NotTried:
    return links.NotTried("The lane's lease was lost to another worker.")


@dataclass(slots=True)
class Batch:
    """What is sent over a lane at once.

    Attributes:
        retries: The retries among `parcels`, with their rows.
        aside: New events that are left to streams, with their streams.
        end: The log position up to which the batch reaches.
        is_last: Whether nothing behind it can be sent now.
    """

    parcels: Sequence[Parcel]
    send: Send
    retries: Retries
    aside: Sequence[tuple[Parcel, str]]
    end: int
    is_last: bool


class BatchPipeline:
    """Sends batches over a leased lane."""

    def __init__(self, leased: LeasedLane, route: Route, sender: Sender) -> None:
        self._leased, self._lane = leased, leased.lane
        self._route, self._sender = route, sender
        self._is_to_region = leased.lane.destination_kind == DestinationKind.REGION
        self._flow = flow_control.Flow(leased.lane, None, stopping.is_stopping, is_small=True)
        self._next: Batch | None = None
        self._record: Callable[[], None] | None = None

    def is_current(self) -> bool:
        """Return whether rules and link still allow this connection; members get everything."""
        return not self._is_to_region or (
            isinstance(self._sender, PeerSender)
            and route_of(self._lane) is self._route
            and links.get(self._leased.link).permission(clock.now()) is Permission.SEND
        )

    def send_all(self, deadline: float) -> bool:
        """Send what the lane has; return whether it can go on as soon as the log grows.

        Raises:
            PeerError: The destination did not take a batch; the fate of its events is unknown.
            Halted: The transfer must end.
        """
        try:
            while clock.monotonic() < deadline and not stopping.is_stopping():
                batch, self._next = self._next, None
                if batch is None:
                    self._record_last()
                    batch = self._prepare(self._lane.cursor)
                if batch is None:
                    # The probe may have been the only request, so record its success.
                    deliveries.note_success(self._leased.link)
                else:
                    self._send(batch)
                if batch is None or batch.is_last:
                    # Events that are too young yet are found by the sweep.
                    return not self._route.head_start_seconds
                if self._must_wait_for_limits():
                    return False
        finally:
            self._record_last()
        return True

    def _prepare(self, after: int, under_way: Collection[int] = ()) -> Batch | None:
        """Return what to send next, None if there is nothing.

        Args:
            after: The log position behind which new events begin.
            under_way: Ids of retries that are being sent at the moment.
        """
        lane, route, sender = self._lane, self._route, self._sender
        window = deliveries.window(self._leased.link)
        events_max = window.of(route.events_max)
        retries = self._due_retries(max(1, events_max // 5), under_way)
        fresh_max = max(1, events_max - len(retries))
        read = outbox.read_after(lane.shard, after, fresh_max)
        small_bytes_max = route.small_bytes_max or settings.RS3GW_INLINE_BODY_MAX_BYTES
        bytes_max = window.of(max(BATCH_BODY_BYTES_MAX, small_bytes_max))
        if self._is_to_region:
            bytes_max = flow_control.batch_bytes(lane, None, bytes_max)
        fresh = _fitting(read, route.head_start_seconds, small_bytes_max, bytes_max)
        if not fresh and not retries:
            return None
        selected = filter(None, map(route.select, fresh))
        going, aside = large_transfers.split(lane, selected, small_bytes_max)
        parcels = [parcel for _, parcel in retries] + going if retries else going
        return Batch(
            parcels=parcels,
            send=sender.prepare(parcels)
            if parcels and isinstance(sender, PeerSender)
            else partial(sender.send, parcels),
            retries=retries,
            aside=aside,
            end=fresh[-1].position if fresh else after,
            is_last=not fresh or len(fresh) == len(read) < fresh_max,
        )

    def _due_retries(self, count_max: int, under_way: Collection[int]) -> Retries:
        """Return what to send once more; settle what is no longer meant for the destination."""
        if database.fetch_one(_ANY_RETRY, (self._lane.pk,)) is None:
            return ()
        due = Delivery.objects.filter(
            lane=self._lane,
            state=DeliveryState.RETRY,
            stream="",
            next_attempt_at__lte=clock.utcnow(),
        ).exclude(pk__in=under_way)
        by_event = {d.event_id: d for d in due.order_by("next_attempt_at")[:count_max]}
        found = [(entry, self._route.select(entry)) for entry in outbox.read_rows(list(by_event))]
        obsolete = [by_event[entry.row_id].pk for entry, parcel in found if parcel is None]
        if obsolete:
            Delivery.objects.filter(pk__in=obsolete).update(
                state=DeliveryState.SKIPPED, reason=NOT_MEANT, settled_at=clock.utcnow()
            )
        return [(by_event[entry.row_id], parcel) for entry, parcel in found if parcel is not None]

    def _send(self, batch: Batch) -> None:
        if batch.aside:
            large_transfers.set_aside(self._lane, batch.aside)
        started = clock.monotonic()
        request_ids.begin_batch()
        # The outcome is logged during the next batch, with the request id of this one.
        context = copy_context()
        results: list[ItemResult] = []
        if batch.parcels:
            self._flow.meanwhile = partial(self._work_meanwhile, batch)
            sent_bytes, results = self._flow.send(batch.send)
            if self._is_to_region:
                flow_control.charge_rules(batch.parcels, sent_bytes)
            deliveries.note_success(self._leased.link, clock.monotonic() - started)
        self._record_last()
        self._record = partial(context.run, self._record_outcome, batch, results, started)

    def _record_last(self) -> None:
        """Record the outcome of the batch that was answered last."""
        record, self._record = self._record, None
        if record is not None:
            record()

    def _work_meanwhile(self, batch: Batch) -> None:
        """Use the time until the answer arrives; may be called more than once for a batch."""
        self._record_last()
        if not batch.is_last and self._next is None:
            self._next = self._prepare(batch.end, {delivery.pk for delivery, _ in batch.retries})

    def _record_outcome(self, batch: Batch, results: Sequence[ItemResult], started: float) -> None:
        acked, oldest_seconds = deliveries.record(
            self._lane, batch.parcels, results, batch.retries, started
        )
        if batch.retries:
            done = [row.pk for row, parcel in batch.retries if parcel.entry.position in acked]
            Delivery.objects.filter(pk__in=done).update(
                state=DeliveryState.DONE, settled_at=clock.utcnow()
            )
        self._leased.delivered += len(acked)
        self._leased.advance(batch.end, len(acked), oldest_seconds)

    def _must_wait_for_limits(self) -> bool:
        """Return whether the lane gives its thread to others until its limits allow more."""
        lane = self._lane
        seconds = self._flow.debt_seconds()
        if seconds <= LIMIT_SLEEP_SECONDS_MAX:
            if seconds:
                clock.sleep(seconds)
            return False
        rates.sent(lane.pk, 0, seconds)
        self._record_last()
        self._leased.save()
        next_at = clock.utcnow() + timedelta(seconds=seconds)
        return lanes.update_leased(lane, next_attempt_at=next_at)


def _fitting(
    read: Sequence[LogEntry], head_start_seconds: float, small_bytes_max: int, bytes_max: int
) -> Sequence[LogEntry]:
    """Return the first entries that are old enough and whose small bodies fit into a request.

    Larger bodies do not count: they are sent beside the lane.
    """
    newest_ms = (clock.now() - head_start_seconds) * 1000
    total_bytes = 0
    for count, entry in enumerate(read):
        if head_start_seconds and entry.event.created_at_ms > newest_ms:
            return read[:count]
        size_bytes = entry.event.body_size_bytes
        total_bytes += size_bytes if size_bytes <= small_bytes_max else 0
        if count and total_bytes > bytes_max:
            return read[:count]
    return read


def drain(lane_id: int, *, seconds_max: float = DRAIN_SECONDS_MAX, stays: bool = False) -> int:
    """Send what a lane has, unless another worker does; return the number of delivered events.

    Args:
        seconds_max: No new batch begins after this time.
        stays: Wait a moment for more once everything is sent.
    """
    delivered = 0
    deadline = clock.monotonic() + seconds_max
    while True:
        lane = lanes.take_lease(lane_id, clock.utcnow())
        if lane is None:
            return delivered
        leased = LeasedLane(lane)
        try:
            can_go_on = _drain_leased(leased, deadline, stays=stays)
        finally:
            leased.close()
        delivered += leased.delivered
        # Nobody was woken for a change that was committed during the lease: look once more.
        if not can_go_on or stopping.is_stopping() or clock.monotonic() > deadline:
            return delivered
        if lane_id not in lanes.grown_lane_ids([lane.shard]):
            return delivered


def _drain_leased(leased: LeasedLane, deadline: float, *, stays: bool) -> bool:
    """Return whether the lane can go on at once."""
    try:
        pipeline = _connect(leased)
        while pipeline is not None and pipeline.send_all(deadline):
            has_time = stays and clock.monotonic() < deadline and not stopping.is_stopping()
            if not has_time or not leased.wait_for_more():
                return True
            if not pipeline.is_current():
                pipeline = _connect(leased)
    except flow_control.Halted:
        pass
    except cluster_transport.PeerError as error:
        with contextlib.suppress(links.NotTried):
            leased.save()
        _back_off(leased.lane, error)
    return False


def _connect(leased: LeasedLane) -> BatchPipeline | None:
    """Connect to the lane's destination; return None if nothing can be sent there now."""
    lane = leased.lane
    route = route_of(lane)
    if route is None:
        return None
    sender = deliveries.connect(leased.link, route)
    if sender is None:
        lanes.update_leased(lane, next_attempt_at=links.next_try_at(leased.link))
        return None
    if lane.destination_kind == DestinationKind.MEMBER:
        _skip_confirmed(leased, route, sender)
    return BatchPipeline(leased, route, sender)


def _skip_confirmed(leased: LeasedLane, route: Route, sender: Sender) -> None:
    """Skip what a member already has from direct pushes or from a drain that was cut off.

    Its first answer to this process also tells which versions of the protocol it speaks.
    """
    if not isinstance(sender, PeerSender):
        return
    lane = leased.lane
    is_pushed = route.head_start_seconds > 0
    is_short = outbox.last_position(lane.shard) - lane.cursor <= UNASKED_EVENTS_MAX
    if is_short and not is_pushed and sender.client.address in cluster_transport.spoken:
        return
    own = identity.load().actor | lane.shard
    frontier = transport.read_frontiers(sender.client).get(own, 0)
    confirmed = outbox.position_confirmed(lane.shard, lane.cursor, own, frontier)
    if confirmed > lane.cursor:
        leased.advance(confirmed, confirmed - lane.cursor)


def _back_off(lane: Lane, error: cluster_transport.PeerError) -> None:
    """Back off until the link may be tried again, or as long as a busy peer asks for."""
    link = links.of_lane(lane)
    asked_seconds = deliveries.note_failure(link, error)
    if asked_seconds is not None:
        wait_seconds, attempts, message = asked_seconds, lane.attempts, lane.last_error
    else:
        wait_seconds = core.lane_back_off(lane.attempts + 1, random.Random())
        attempts, message = lane.attempts + 1, error.message
    now = clock.utcnow()
    lanes.update_leased(
        lane,
        attempts=attempts,
        next_attempt_at=max(now + timedelta(seconds=wait_seconds), links.next_try_at(link)),
        last_error=message,
        last_error_at=now if attempts > lane.attempts else lane.last_error_at,
    )
    outcome = links.outcome_of(error)
    logger.info(
        "lane to %s waits %.1f s: %s",
        lane.destination,
        wait_seconds,
        error.message,
        extra=fields(destination=lane.destination, cause=outcome and outcome.value),
    )


def finish_members(progress: LeaveProgress) -> None:
    """Deliver all changes that only this node has to the members, before it leaves.

    Raises:
        ControlError: Nothing could be delivered for `FINISH_STALL_SECONDS_MAX`.
        LeaveCancelled: An operator cancelled the leave.
    """
    total, least = 0, None
    deadline = clock.monotonic() + FINISH_STALL_SECONDS_MAX
    while True:
        waiting = lanes.unfinished_member_lanes()
        left = sum(waiting.values())
        total = max(total, left)
        progress.report("delivering changes to the others", total - left, total)
        if not waiting:
            return
        if least is None or left < least:
            least, deadline = left, clock.monotonic() + FINISH_STALL_SECONDS_MAX
        if clock.monotonic() > deadline:
            names = ", ".join(sorted({lane.destination for lane in waiting}))
            raise ControlError(
                f"Changes still wait for {names}; the node stays until they have them."
            )
        for lane in waiting:
            drain(lane.pk, seconds_max=FINISH_TURN_SECONDS)
            large_transfers.carry_all(lane.pk, seconds_max=FINISH_TURN_SECONDS)
        clock.sleep(FINISH_PAUSE_SECONDS)
