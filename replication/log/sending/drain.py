"""Sends the changes of a lane to its destination, batch after batch.

While the destination takes in a batch, this end prepares the next one; a distant destination gets
several at once. An event that the destination does not take gets a row in `Delivery`, so it never
blocks the others. If a whole request fails, the lane backs off. Bodies that would delay the lane
are left to `replication.log.sending.large_transfers`.

Each commit waits for the disk, which the writes of clients need too. So the lane's row is saved a
few times a second only, in a thread of its own, and a worker that has sent everything watches the
log for a moment before it gives the lane back. After a crash some events are sent twice; their
receiver recognises them.
"""

import contextlib
import logging
import math
import random
import threading
from collections import Counter
from collections.abc import Callable, Sequence
from concurrent.futures import Future, ThreadPoolExecutor, wait
from dataclasses import dataclass
from datetime import timedelta
from functools import partial

from django.conf import settings
from django.db import connection

from cluster import transport as cluster_transport
from cluster.rpc import peer_threads
from cluster.services import LeaveProgress
from replication.core.rules import Rule
from replication.log import event_log
from replication.log.core import bandwidth_shares, batch_results
from replication.log.core.bandwidth_shares import Tickets
from replication.log.core.batch_encoding import ItemResult
from replication.log.core.circuit_breaker import Permission
from replication.log.entry_conversion import event_bodies
from replication.log.errors import ControlError
from replication.log.senders import OutgoingEvent, Retries, Route, Select, Send, Sender
from replication.log.sending import (
    deliveries,
    event_transport,
    lanes,
    large_transfers,
    link_breakers,
    throttling,
    worker_wakeup,
)
from replication.log.sending.batches_in_flight import BatchesInFlight, client_for_overlap
from replication.log.sending.destination_threads import own_thread
from replication.log.sending.event_transport import PeerSender
from replication.log.sending.lane_routes import route_of
from replication.log.status import lane_counters
from replication.models import Delivery, DeliveryState, DestinationKind, Lane
from rs3gw.bodies.errors import TransferInterrupted
from rs3gw.common import clock, database, identity, process_state, stopping
from rs3gw.common.background_tasks import clock_jumps, message_threads
from rs3gw.common.database import release_connections
from rs3gw.common.logs import request_ids
from rs3gw.common.logs.log_format import fields
from rs3gw.storage import commit

logger = logging.getLogger(__name__)
SAVE_SECONDS = 0.25
WATCH_SECONDS = 0.5
# Members get every change, and to lease their lane again costs more than a batch.
MEMBER_SAVE_SECONDS = 1.0
MEMBER_WATCHES = 6
# Until it is sent, an `async` write is on one disk only.
DEFER_SECONDS_MAX = 0.2
DRAIN_SECONDS_MAX = 50.0
LIMIT_SLEEP_SECONDS_MAX = 0.25
# A lane that waits for its limits looks again after this time, since they may have been raised.
LIMIT_WAIT_SECONDS_MAX = 4.0
# A batch is planned anew if a lower limit would make it last longer than this.
OUTDATED_BATCH_SECONDS = 4.0
# What each lane that waits for its limits has to pay before its next batch.
_debts: dict[int, Tickets] = process_state.resettable({})
FINISH_STALL_SECONDS_MAX = 600.0
FINISH_TURN_SECONDS = 1.0
FINISH_PAUSE_SECONDS = 0.2
# A lane that watches the log keeps its database connection, so only a few do.
_watching = threading.BoundedSemaphore(max(1, settings.RS3GW_WORKER_THREADS // 2))
_writer = ThreadPoolExecutor(max_workers=1, thread_name_prefix="lane-rows")
BATCH_BODY_BYTES_MAX = 4 * 2**20
ATTACHED_BYTES_MAX = 512 * 1024
ForStreams = Sequence[tuple[OutgoingEvent, str]]
# To ask a member what it has costs as much as sending it this many changes once more.
RESEND_EVENTS_MAX = 20
_ANY_RETRY = (
    "SELECT 1 FROM replication_delivery WHERE lane_id = %s AND state = 'retry' AND stream = '' "
    "LIMIT 1"
)
LEASE_LOST = "The lane's lease was lost to another worker."
NO_LONGER_SELECTED = "It is not meant for this destination any more."


class LeasedLane:
    """A lane that this worker has leased, with the progress that its row does not show yet."""

    def __init__(self, lane: Lane) -> None:
        self.lane = lane
        self.link = link_breakers.lane_key(lane)
        self.is_to_member = lane.destination_kind == DestinationKind.MEMBER
        self.delivered = 0
        self._events = 0
        self._lag_seconds = 0.0
        self._is_changed = False
        self._saved_at, self._save_seconds = clock.monotonic(), SAVE_SECONDS
        self._writing: Future[bool] | None = None

    def advance(self, cursor: int, events: int, lag_seconds: float = 0.0) -> None:
        """Move the cursor: the destination took so many `events`, the oldest `lag_seconds` old.

        Raises:
            NotTried: Another worker has taken the lane; noticed when the row is saved.
        """
        self.lane.cursor = cursor
        self._events += events
        self._lag_seconds = lag_seconds
        self._is_changed = True
        if clock.monotonic() - self._saved_at < self._save_seconds:
            return
        if connection.in_atomic_block:
            self.save()
        elif self._writing is None or self._writing.done():
            self._finish_writing()
            self._writing = _writer.submit(
                _save_progress_in_thread, self.lane, self._take_progress()
            )

    def save(self) -> None:
        """Save the progress and renew the lease.

        Raises:
            NotTried: Another worker has taken the lane.
        """
        self._finish_writing()
        if self._is_changed and not _save_progress(self.lane, self._take_progress()):
            raise link_breakers.RequestNotSent(LEASE_LOST)

    def keep_lease(self) -> None:
        """Renew the lease during a slow batch; raise `TransferInterrupted` if it was lost."""
        if clock.monotonic() - self._saved_at > lanes.LEASE_SECONDS / 4:
            self._saved_at = clock.monotonic()
            if not _save_progress(self.lane, {}):
                raise TransferInterrupted

    def _finish_writing(self) -> None:
        """Wait for the save under way, so that an older cursor never replaces a newer one."""
        writing, self._writing = self._writing, None
        if writing is not None and not writing.result(lanes.LEASE_SECONDS):
            raise link_breakers.RequestNotSent(LEASE_LOST)

    def close(self) -> None:
        if self._writing is not None:
            wait([self._writing], lanes.LEASE_SECONDS)
        lanes.release(self.lane, **(self._take_progress() if self._is_changed else {}))

    def wait_for_more(self) -> bool:
        """Wait a moment for new changes; return whether there are any and the lease still holds."""
        is_leased = False

        def has_grown() -> bool:
            nonlocal is_leased
            log_end, is_leased = lanes.log_end_and_lease(self.lane)
            return log_end > self.lane.cursor

        # On PostgreSQL, each further thread would need a connection of the pool.
        if self.is_to_member and connection.vendor == "sqlite" and message_threads.step_aside():
            return self._watch_for_member(has_grown) and is_leased
        if not _watching.acquire(blocking=False):
            return False
        try:
            return (
                worker_wakeup.wait_for_log_growth(has_grown, self.lane.shard, WATCH_SECONDS)
                and is_leased
            )
        finally:
            _watching.release()

    def _watch_for_member(self, has_grown: Callable[[], bool]) -> bool:
        self._save_seconds, shard = MEMBER_SAVE_SECONDS, self.lane.shard
        for _ in range(MEMBER_WATCHES):
            if worker_wakeup.wait_for_log_growth(has_grown, shard, WATCH_SECONDS, WATCH_SECONDS):
                return True
            if stopping.is_stopping():
                break
            # The lanes to all members come here at the same time, and share a commit.
            self._finish_writing()
            if self._is_changed and not _save_progress_in_thread(self.lane, self._take_progress()):
                break
        return False

    def _take_progress(self) -> dict[str, object]:
        """Return the changes to the lane's row; they count as saved."""
        events, self._events, self._is_changed = self._events, 0, False
        # The row is not read again during the lease, so this copy must forget old errors too.
        self.lane.attempts, self.lane.last_error = 0, ""
        self._saved_at = clock.monotonic()
        return {
            "cursor": self.lane.cursor,
            "events_delivered": lane_counters.Increment(events),
            "attempts": 0,
            "next_attempt_at": None,
            "last_error": "",
            "last_success_at": clock.utcnow(),
            "last_lag_seconds": self._lag_seconds,
            **lane_counters.take_row_updates(self.lane),
        }


def _save_progress(lane: Lane, progress: dict[str, object]) -> bool:
    """Save progress and renew the lease; return False if the lease was lost."""
    lease_until = clock.utcnow() + timedelta(seconds=lanes.LEASE_SECONDS)
    return lanes.update_leased(lane, lease_until=lease_until, **progress)


def _save_progress_in_thread(lane: Lane, progress: dict[str, object]) -> bool:
    try:
        # A commit of its own would keep all writers out until the disk has synced it.
        return commit.run(partial(_save_progress, lane, progress))
    finally:
        release_connections()


@dataclass(slots=True)
class Batch:
    """The events of one request over a lane.

    Attributes:
        retries: The retries among `parcels`, with their rows.
        for_streams: New events that are left to streams, with their streams.
        with_bodies: Those of `parcels` that have large bodies, with the streams for a retry.
        end: The log position up to which the batch reaches.
        is_last: Whether nothing after it can be sent now.
    """

    parcels: Sequence[OutgoingEvent]
    send: Send
    retries: Retries
    for_streams: ForStreams
    with_bodies: ForStreams
    end: int
    is_last: bool


class _LaneFlow(throttling.Flow):
    """The flow of one batch. It renews the lease, which its bodies may outlast on a narrow line.

    The limits of rules count a batch only afterwards. So it stops if one of them falls meanwhile,
    and the lane then leaves that rule's events to streams.
    """

    def __init__(self, leased: LeasedLane, parcels: Sequence[OutgoingEvent] = ()) -> None:
        super().__init__(leased.lane, None, stopping.is_stopping, is_small=True)
        self._leased = leased
        self._rules: dict[str, Rule] = {}
        self._sizes_bytes: Counter[str] = Counter()
        for parcel in parcels:
            if parcel.rule is not None:
                self._rules[parcel.rule.name] = parcel.rule
                self._sizes_bytes[parcel.rule.name] += parcel.event.body_size_bytes
        self._planned_rates = self._rates()

    def _rates(self) -> dict[str, float]:
        return {n: throttling.lowest_limit(self.lane, [rule]) for n, rule in self._rules.items()}

    def is_stopped(self) -> bool:
        is_outdated = any(
            2 * rate < self._planned_rates[name]
            and self._sizes_bytes[name] > rate * OUTDATED_BATCH_SECONDS
            for name, rate in self._rates().items()
        )
        is_paused = any(map(throttling.was_paused_since, self._rules.values()))
        return is_outdated or is_paused or super().is_stopped()

    def checkpoint(self) -> None:
        super().checkpoint()
        self._leased.keep_lease()


class BatchPipeline:
    """Sends batches over a leased lane."""

    def __init__(self, leased: LeasedLane, route: Route, sender: Sender) -> None:
        self._leased, self._lane = leased, leased.lane
        self._route, self._sender = route, sender
        self._is_to_region = leased.lane.destination_kind == DestinationKind.REGION
        self._in_flight = BatchesInFlight(
            sender, leased.link, is_ordered=True, on_wait=leased.keep_lease
        )
        self._retries_in_flight: set[int] = set()
        self._waits_for_push = False

    def is_current(self) -> bool:
        """Return whether rules and link still allow this connection; members get everything."""
        return not self._is_to_region or (
            isinstance(self._sender, PeerSender)
            and route_of(self._lane) is self._route
            and link_breakers.get(self._leased.link).permission(clock.now()) is Permission.SEND
        )

    def collect_events(self) -> None:
        """Wait for more events, if they come in a stream and the member agrees."""
        if isinstance(self._sender, PeerSender) and (left := self._sender.deferral.seconds_left()):
            clock.sleep(min(left, DEFER_SECONDS_MAX))

    def send_all(self, deadline: float) -> bool:
        """Send the lane's pending events; return whether it can continue when the log grows.

        Raises:
            PeerError: The destination did not accept a batch; its events may have been applied.
            TransferInterrupted: The transfer must end.
        """
        position = self._lane.cursor
        if self._lane.pk in _debts and self._must_wait_for_limits():
            return False
        with self._in_flight as in_flight:
            while clock.monotonic() < deadline and not stopping.is_stopping():
                clock_jumps.check()
                if self._is_to_region and throttling.is_region_paused(self._lane):
                    return False
                batch = self._prepare(position)
                if batch is None:
                    in_flight.wait_for_all()
                    # The probe may have been the only request, so record its success.
                    deliveries.record_success(self._leased.link)
                elif not self._send(batch):
                    return False
                if batch is None or (batch.is_last and not self._has_grown_since(batch)):
                    # If the push fails, its writer or the sweep starts the lane again.
                    return not self._waits_for_push
                position = batch.end
        return True

    def _has_grown_since(self, batch: Batch) -> bool:
        """Return whether changes for a region came during a batch, and may follow it at once."""
        if not self._is_to_region:
            return False
        log_end, is_leased = lanes.log_end_and_lease(self._lane)
        return log_end > batch.end and is_leased and self.is_current()

    def _prepare(self, after: int) -> Batch | None:
        """Return the batch that follows the log position `after`, None if there is nothing."""
        lane, route, sender = self._lane, self._route, self._sender
        window = deliveries.window(self._leased.link)
        events_max = window.of(route.events_max)
        retries = self._due_retries(batch_results.retries_per_batch(events_max))
        new_max = batch_results.new_events_per_batch(events_max, len(retries))
        read = event_log.read_after(lane.shard, after, new_max)
        small_bytes_max = route.small_bytes_max or settings.RS3GW_INLINE_BODY_MAX_BYTES
        bytes_max = window.of(max(BATCH_BODY_BYTES_MAX, small_bytes_max))
        if self._is_to_region:
            bytes_max = throttling.batch_bytes(lane, None, bytes_max)
        ready = route.count_before_push(read) if route.count_before_push else len(read)
        self._waits_for_push = ready < len(read)
        count = batch_results.plan_batch(
            [entry.event for entry in read[:ready]],
            small_bytes_max=small_bytes_max,
            total_bytes_max=bytes_max,
        )
        new = read[: self._fit_to_line(read, count)]
        if not new and not retries:
            return None
        # A retry keeps to the limits of its rule like a new event.
        limited = [parcel for _, parcel in retries if throttling.rule_limits(parcel.rule)]
        _, deferred = large_transfers.split_lane_and_streams(lane, limited, small_bytes_max)
        left = {parcel.entry.position for parcel, _ in deferred}
        retries = [one for one in retries if one[1].entry.position not in left]
        selected = filter(None, map(self._current_select(), new))
        for_lane, for_streams = large_transfers.split_lane_and_streams(
            lane, selected, small_bytes_max
        )
        for_streams += deferred
        is_last = not new or len(new) == len(read) < new_max
        with_bodies = self._choose_attached(for_streams) if is_last else []
        if with_bodies:
            for_streams = [one for one in for_streams if one not in with_bodies]
            for_lane += [parcel for parcel, _ in with_bodies]
            for_lane.sort(key=lambda parcel: parcel.entry.position)
        parcels = [parcel for _, parcel in retries] + for_lane
        send: Send = partial(sender.send, parcels)
        if parcels and isinstance(sender, PeerSender):
            attached = {name for one, _ in with_bodies for name, _ in event_bodies(one.event)}
            send = sender.prepare(parcels, attached)
        return Batch(
            parcels=parcels,
            send=send,
            retries=retries,
            for_streams=for_streams,
            with_bodies=with_bodies,
            end=new[-1].position if new else after,
            is_last=is_last,
        )

    def _fit_to_line(self, read: Sequence[event_log.LogEntry], planned: int) -> int:
        """Let the route choose the size of a batch; a larger one only if nothing holds it back."""
        route = self._route
        if route.count_for_batch is None:
            return planned
        # Not the limits of rules: what exceeds them goes to streams, and must not slow the rest.
        limit = throttling.lowest_limit(self._lane, ())
        sizes = [min(entry.event.body_size_bytes, route.small_bytes_max) for entry in read]
        count = route.count_for_batch(sizes, limit)
        may_grow = limit == math.inf and deliveries.window(self._leased.link).is_full
        return count if may_grow else min(count, planned)

    def _choose_attached(self, for_streams: ForStreams) -> ForStreams:
        """Return the events with medium-sized bodies that stay in the batch, and get no stream.

        That saves the database rows of a stream. Another region gets the bodies attached to the
        batch, which also saves two round trips. No event stays after a failed attempt, because a
        destination with a full disk must still get the deletes in the batch.
        """
        modest = [one for one in for_streams if one[1].startswith(bandwidth_shares.MEDIUM)]
        bytes_max = ATTACHED_BYTES_MAX if self._is_to_region else BATCH_BODY_BYTES_MAX
        is_possible = (
            0 < sum(parcel.event.body_size_bytes for parcel, _ in modest) <= bytes_max
            and not self._lane.attempts
            and client_for_overlap(self._sender) is not None
            and throttling.lowest_limit(self._lane, (one.rule for one, _ in modest)) == math.inf
        )
        return modest if is_possible else []

    def _current_select(self) -> Select:
        """Return the selection for events that were just read; a new rule leaves the lease on."""
        current = route_of(self._lane) if self._route.follows_rules else None
        return (current or self._route).select

    def _due_retries(self, count_max: int) -> Retries:
        """Return the retries that are due, and skip those that no rule selects any more."""
        if database.fetch_one(_ANY_RETRY, (self._lane.pk,)) is None:
            return ()
        due = Delivery.objects.filter(
            lane=self._lane,
            state=DeliveryState.RETRY,
            stream="",
            next_attempt_at__lte=clock.utcnow(),
        ).exclude(pk__in=self._retries_in_flight)
        by_event = {d.event_id: d for d in due.order_by("next_attempt_at")[:count_max]}
        entries = event_log.read_rows(list(by_event))
        select = self._current_select()
        retries = [(by_event[entry.row_id], select(entry)) for entry in entries]
        obsolete = [row.pk for row, parcel in retries if parcel is None]
        if obsolete:
            Delivery.objects.filter(pk__in=obsolete).update(
                state=DeliveryState.SKIPPED, reason=NO_LONGER_SELECTED, settled_at=clock.utcnow()
            )
        return [(row, parcel) for row, parcel in retries if parcel is not None]

    def _send(self, batch: Batch) -> bool:
        """Send a batch when its turn comes; return False if the lane must wait for its limits."""
        lane, in_flight = self._lane, self._in_flight
        if not in_flight.is_empty():
            limit = throttling.lowest_limit(lane, (parcel.rule for parcel in batch.parcels))
            in_flight.wait_for_room([*batch.parcels, *(p for p, _ in batch.for_streams)], limit)
            if self._must_wait_for_limits():
                return False
        if batch.for_streams:
            large_transfers.defer_to_streams(lane, batch.for_streams)
        request_ids.begin_batch()
        self._retries_in_flight.update(row.pk for row, _ in batch.retries)
        flow = _LaneFlow(self._leased, batch.parcels)
        in_flight.start(
            batch.parcels,
            partial(flow.send, batch.send) if batch.parcels else lambda: (0, []),
            partial(self._record_outcome, batch, clock.monotonic()),
            is_last=batch.is_last,
        )
        return not (in_flight.is_empty() and self._must_wait_for_limits())

    def _record_outcome(
        self, batch: Batch, started: float, sent_bytes: int, results: Sequence[ItemResult]
    ) -> None:
        if batch.parcels:
            if self._is_to_region:
                throttling.charge_rule_limits(batch.parcels, sent_bytes)
            deliveries.record_success(self._leased.link, clock.monotonic() - started)
        acked, oldest_seconds = deliveries.record_results(
            self._lane, batch.parcels, results, batch.retries, started
        )
        if batch.retries:
            done = [row.pk for row, parcel in batch.retries if parcel.entry.position in acked]
            Delivery.objects.filter(pk__in=done).update(
                state=DeliveryState.DONE, settled_at=clock.utcnow()
            )
            self._retries_in_flight.difference_update(row.pk for row, _ in batch.retries)
        for parcel, stream in batch.with_bodies:
            if parcel.entry.position not in acked:
                rows = Delivery.objects.filter(lane=self._lane, event_id=parcel.entry.row_id)
                rows.update(stream=stream)
        self._leased.delivered += len(acked)
        self._leased.advance(batch.end, len(acked), oldest_seconds)

    def _must_wait_for_limits(self) -> bool:
        """Return whether the lane gives its thread to others until its limits allow more."""
        lane, flow = self._lane, _LaneFlow(self._leased)
        debt = _debts.pop(lane.pk, None) or flow.present_debt()
        seconds = min(flow.seconds_until_paid(debt), LIMIT_WAIT_SECONDS_MAX)
        if seconds <= LIMIT_SLEEP_SECONDS_MAX:
            if seconds:
                peer_threads.release_database()
                clock.sleep(seconds)
            return False
        _debts[lane.pk] = debt
        lane_counters.count_sent(lane.pk, 0, seconds)
        self._in_flight.wait_for_all()
        self._leased.save()
        next_at = clock.utcnow() + timedelta(seconds=seconds)
        return lanes.update_leased(lane, next_attempt_at=next_at)


def drain(lane_id: int, *, seconds_max: float = DRAIN_SECONDS_MAX, linger: bool = False) -> int:
    """Send what a lane has, unless another worker does; return the number of delivered events.

    No batch begins after `seconds_max`. With `linger`, it waits a moment for more at the end.
    """
    delivered = 0
    deadline = clock.monotonic() + seconds_max
    while True:
        lane = lanes.take_lease(lane_id, clock.utcnow())
        if lane is None:
            return delivered
        leased = LeasedLane(lane)
        try:
            with own_thread():
                can_go_on = _drain_leased(leased, deadline, linger=linger)
        finally:
            leased.close()
        delivered += leased.delivered
        # Nobody was woken for a change that was committed during the lease, so check again.
        if not can_go_on or stopping.is_stopping() or clock.monotonic() > deadline:
            return delivered
        if lane_id not in lanes.waiting_lane_ids([lane.shard]):
            return delivered


def _drain_leased(leased: LeasedLane, deadline: float, *, linger: bool) -> bool:
    """Return whether the lane can continue at once."""
    try:
        pipeline = _connect(leased)
        while pipeline is not None and pipeline.send_all(deadline):
            has_time = linger and clock.monotonic() < deadline and not stopping.is_stopping()
            if has_time and leased.is_to_member:
                pipeline.collect_events()
            if not has_time or not leased.wait_for_more():
                return True
            if not pipeline.is_current():
                pipeline = _connect(leased)
    except TransferInterrupted:
        pass
    except cluster_transport.PeerError as error:
        with contextlib.suppress(link_breakers.RequestNotSent):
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
        lanes.update_leased(lane, next_attempt_at=link_breakers.next_try_at(leased.link))
        return None
    if lane.destination_kind == DestinationKind.MEMBER:
        _skip_confirmed(leased, route, sender)
    if not lane.cursor:
        _skip_trimmed_log(leased)
    return BatchPipeline(leased, route, sender)


def _skip_trimmed_log(leased: LeasedLane) -> None:
    """Move a new lane to the end of an empty log; it would look for the events without a pause."""
    # Read first: an event that is added meanwhile has a later position.
    end = event_log.last_position(leased.lane.shard)
    if end and not event_log.read_after(leased.lane.shard, 0, 1):
        leased.advance(end, 0)


def _skip_confirmed(leased: LeasedLane, route: Route, sender: Sender) -> None:
    """Skip what a member already has from direct pushes or from a drain that was cut off."""
    if not isinstance(sender, PeerSender):
        return
    lane = leased.lane
    is_pushed = route.count_before_push is not None
    is_short = event_log.last_position(lane.shard) - lane.cursor <= RESEND_EVENTS_MAX
    if is_short and not is_pushed:
        return
    actor = identity.load().actor | lane.shard
    frontier = event_transport.read_frontiers(sender.client).get(actor, 0)
    confirmed = event_log.confirmed_position(lane.shard, lane.cursor, actor, frontier)
    if confirmed > lane.cursor:
        leased.advance(confirmed, confirmed - lane.cursor)


def _back_off(lane: Lane, error: cluster_transport.PeerError) -> None:
    """Back off until the link may be retried, or for a busy peer's Retry-After."""
    link = link_breakers.lane_key(lane)
    asked_seconds = deliveries.record_failure(link, error)
    if asked_seconds is not None:
        wait_seconds, attempts, message = asked_seconds, lane.attempts, lane.last_error
    else:
        wait_seconds = batch_results.lane_back_off(lane.attempts + 1, random.Random())
        attempts, message = lane.attempts + 1, error.message
    now = clock.utcnow()
    lanes.update_leased(
        lane,
        attempts=attempts,
        next_attempt_at=max(now + timedelta(seconds=wait_seconds), link_breakers.next_try_at(link)),
        last_error=message,
        last_error_at=now if attempts > lane.attempts else lane.last_error_at,
    )
    outcome = link_breakers.classify_error(error)
    logger.info(
        "lane to %s waits %.1f s: %s",
        lane.destination,
        wait_seconds,
        error.message,
        extra=fields(destination=lane.destination, cause=outcome and outcome.reported),
    )


def flush_member_lanes(progress: LeaveProgress) -> None:
    """Deliver the changes that this node has made so far to the members, before it leaves.

    Raises:
        ControlError: Nothing could be delivered for `FINISH_STALL_SECONDS_MAX`.
        LeaveCancelled: An operator cancelled the leave.
    """
    total, least, through = 0, None, lanes.log_positions()
    deadline = clock.monotonic() + FINISH_STALL_SECONDS_MAX
    while True:
        waiting = lanes.unfinished_member_lanes(through)
        left = sum(waiting.values())
        total = max(total, left)
        progress.report("delivering changes to the other nodes", total - left, total)
        if not waiting:
            return
        if least is None or left < least:
            least, deadline = left, clock.monotonic() + FINISH_STALL_SECONDS_MAX
        if clock.monotonic() > deadline:
            names = ", ".join(sorted({lane.destination for lane in waiting}))
            raise ControlError(
                f"Changes are still waiting to be sent to {names}, so this node has not left. "
                "Run `rs3gw leave` again when they are delivered, or `rs3gw leave --cancel`."
            )
        for lane in waiting:
            drain(lane.pk, seconds_max=FINISH_TURN_SECONDS)
            large_transfers.send_all_streams(lane.pk, seconds_max=FINISH_TURN_SECONDS)
        clock.sleep(FINISH_PAUSE_SECONDS)
