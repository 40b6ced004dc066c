"""Sends the events that would delay their lane: large objects, and those of rules out of bandwidth.

A lane sends the events of this node's log to one destination, in order. It passes over an event
that would hold up the others, and leaves a `Delivery` row that names a stream, a side queue of the
lane. One thread at a time sends a stream, for a limited turn, and streams take turns only with
those that wait for the same thing (`thread_group`). So neither a large body (the object's bytes)
nor a low bandwidth limit delays other events. An interrupted body is resumed where it stopped.

A parcel (`OutgoingEvent`) is an event with the rule that selects it. A portion is the parcels of
one batch, each with its `Delivery` row.
"""

import logging
import math
import random
import threading
from collections.abc import Collection, Iterable, Sequence
from datetime import timedelta
from functools import partial
from itertools import takewhile

from celery import current_app
from django.conf import settings

from cluster import transport as cluster_transport
from replication.core.events import EventKind
from replication.core.rules import Rule
from replication.log import entry_conversion, event_log
from replication.log.core import bandwidth_shares, batch_results
from replication.log.core.bandwidth_shares import Traffic
from replication.log.core.batch_encoding import ItemResult
from replication.log.core.circuit_breaker import BreakerState
from replication.log.senders import OutgoingEvent, Retries, Route, Sender
from replication.log.sending import deliveries, lanes, link_breakers, throttling
from replication.log.sending.batches_in_flight import (
    BATCH_BYTES,
    BatchesInFlight,
    client_for_overlap,
    count_for_batch,
)
from replication.log.sending.destination_threads import Group, ThreadGroups, own_thread
from replication.log.sending.lane_routes import route_of
from replication.log.sending.throttling import meter
from replication.log.sending.worker_wakeup import TASK_CARRY
from replication.log.status import lane_counters, rule_index, unfinished_sending
from replication.models import Delivery, DeliveryState, DestinationKind, Lane, LaneState
from rs3gw.bodies import body_holders
from rs3gw.bodies.core.transfer_window import MEDIUM_BYTES_MAX
from rs3gw.bodies.errors import TransferInterrupted
from rs3gw.bodies.placing import planners
from rs3gw.common import clock, database, process_state, stopping
from rs3gw.common.background_tasks.declarations import Queue
from rs3gw.common.logs import request_ids
from rs3gw.common.prepared_query import prepared
from rs3gw.storage import commit

logger = logging.getLogger(__name__)
# How many seconds a thread sends one stream before other streams get their turn.
TURN_SECONDS = 60.0
# So many streams to one destination may wait for limits of their rules at once. They mostly sleep.
LIMITED_THREADS_MAX = 64
# The most events with large bodies that are read for one batch.
LARGE_EVENTS_MAX = 64
# When a stream has run empty, it waits up to this many seconds for the lane to add more events.
GATHER_SECONDS = 0.2
# After how many seconds an unprocessed message to start a stream expires.
MESSAGE_SECONDS = 10.0
# How far, in seconds at the rule's limit, a lane's batch may exceed that limit.
OWED_SECONDS_MAX = 0.5
# The streams that this process is sending, as (lane ID, name). The value says whether the stream
# has got new events since it last read its rows.
_sending: dict[tuple[int, str], bool] = {}
_lock = threading.Lock()
_groups = process_state.resettable(ThreadGroups[tuple[int, str]]())
_VERSION = "SELECT 1 FROM storage_objectversion WHERE actor = %s AND seq = %s"
_WAITING = (
    Delivery.objects.filter(state=DeliveryState.RETRY, lane__state=LaneState.RUNNING)
    .order_by("lane_id", "stream")
    .values_list("lane_id", "stream")
)
_first_stream = prepared(_WAITING.exclude(stream="")[:1])


def split_lane_and_streams(
    lane: Lane, parcels: Iterable[OutgoingEvent], small_bytes_max: int
) -> tuple[list[OutgoingEvent], list[tuple[OutgoingEvent, str]]]:
    """Return the events that are sent with their lane, and the others with their streams.

    `small_bytes_max` is the size of the largest body that is sent with the lane.
    """
    for_lane: list[OutgoingEvent] = []
    for_streams: list[tuple[OutgoingEvent, str]] = []
    room_bytes: dict[str, float] = {}
    always_small_bytes = min(small_bytes_max, throttling.BATCH_BYTES_MIN)
    for parcel in parcels:
        rule, stream = parcel.rule, ""
        if parcel.entry.event.body_size_bytes > always_small_bytes:
            stream = _choose_stream(lane, parcel, small_bytes_max)
        if rule is not None and not stream:
            if rule.name not in room_bytes:
                room_bytes[rule.name] = _room_in_lane_bytes(rule)
            if room_bytes[rule.name] < 0:
                stream = bandwidth_shares.small_change_stream(rule.name)
            room_bytes[rule.name] -= parcel.entry.event.body_size_bytes + throttling.EVENT_BYTES
        if stream:
            for_streams.append((parcel, stream))
        else:
            for_lane.append(parcel)
    return for_lane, for_streams


def _choose_stream(lane: Lane, parcel: OutgoingEvent, small_bytes_max: int) -> str:
    """Return the name of the stream for an event's bodies, or "" if the lane can send them."""
    # An object that no longer matches its rule is removed there, so no body is sent.
    wanted = [] if parcel.is_leaving else entry_conversion.event_bodies(parcel.event)
    if all(size <= min(small_bytes_max, throttling.BATCH_BYTES_MIN) for _, size in wanted):
        return ""
    if lane.destination_kind == DestinationKind.MEMBER:
        wanted = entry_conversion.bodies_for_members(parcel.event)
        wanted = [
            (name, size)
            for name, size in wanted
            if planners.data_piece_count_for(size) > 1
            or lane.destination in body_holders.holder_ids(name)
        ]
    sizes = [size for _, size in wanted]
    if max(sizes, default=0) > throttling.BATCH_BYTES_MIN:
        small_bytes_max = throttling.lane_body_bytes_max(lane, parcel.rule, small_bytes_max)
    return bandwidth_shares.choose_stream(
        sizes,
        parcel.rule.name if parcel.rule else "",
        parcel.event.key,
        inline_max_bytes=small_bytes_max,
    )


def _room_in_lane_bytes(rule: Rule) -> float:
    """Return how many bytes of a rule a lane's batch may carry; negative if all have to wait.

    Such a batch counts against the rule's limits only after it was sent, so it has to be small.
    """
    bounds = throttling.rule_limits(rule)
    if not bounds:
        return math.inf
    room_seconds = OWED_SECONDS_MAX - meter.debt_seconds(bounds, Traffic.CHANGES)
    return room_seconds * min(bound.bytes_per_second for bound in bounds)


def defer_to_streams(lane: Lane, parcels: Sequence[tuple[OutgoingEvent, str]]) -> None:
    """Defer events to their streams, and queue a task for each stream that is not running."""
    now = clock.utcnow()
    rows = [
        Delivery(
            lane=lane,
            event_id=parcel.entry.row_id,
            state=DeliveryState.RETRY,
            stream=stream,
            next_attempt_at=now,
            created_at=now,
        )
        for parcel, stream in parcels
    ]
    # A row may exist from before the lane began again; then the event is sent once more.
    Delivery.objects.bulk_create(
        rows,
        update_conflicts=True,
        unique_fields=["lane", "event"],
        update_fields=["state", "stream", "next_attempt_at", "attempts"],
    )
    keys = {(lane.pk, stream) for _, stream in parcels}
    with _lock:
        running = keys & _sending.keys()
        _sending.update(dict.fromkeys(running, True))
    wake_streams(sorted(keys - running))


def wake_streams(waiting: Iterable[tuple[int, str]]) -> None:
    """Queue a task for each stream; if the message is lost, the sweep queues it again."""
    for lane_id, stream in waiting:
        try:
            current_app.send_task(
                TASK_CARRY,
                kwargs={"lane_id": lane_id, "stream": stream},
                queue=Queue.CARRY.value,
                expires=MESSAGE_SECONDS,
                ignore_result=True,
                retry=False,
            )
        except Exception as error:  # noqa: BLE001  (the broker may be down in many ways)
            logger.info(
                "the broker does not answer; the periodic sweep starts the streams instead: %s",
                error,
            )
            return


def due_streams() -> list[tuple[int, str]]:
    """Return (lane ID, stream) for each stream that has events and is not being sent here.

    There may be very many rows, so the query jumps through an index from one stream to the next.
    """
    waiting: list[tuple[int, str]] = []
    last = next(iter(_first_stream()), None)
    while last is not None:
        waiting.append(last)
        lane_id, stream = last
        same_lane = _WAITING.filter(lane_id=lane_id, stream__gt=stream)
        others = _WAITING.filter(lane_id__gt=lane_id).exclude(stream="")
        last = same_lane.first() or others.first()
    return [key for key in waiting if key not in _sending]


def thread_group(lane: Lane, stream: str, rule: Rule | None) -> Group:
    """Return the streams with which a stream takes turns: those of its kind to its destination."""
    is_limited = throttling.has_own_limit(rule)
    kind = (is_limited, stream.startswith(bandwidth_shares.LARGE))
    threads_max = LIMITED_THREADS_MAX if is_limited else settings.RS3GW_CARRY_THREADS
    return Group((lane.destination_kind, lane.destination, *kind), threads_max)


def wake_due_streams() -> None:
    """Wake some streams of each group; a random choice gives each stream its turn."""
    due = due_streams()
    if not due:
        return
    by_id, rules = Lane.objects.in_bulk({pk for pk, _ in due}), rule_index.enabled_rules()
    groups: dict[Group, list[tuple[int, str]]] = {}
    for lane_id, stream in due:
        if lane := by_id.get(lane_id):
            by_name = rules.get(lane.destination, rule_index.NO_RULES).by_name
            rule = by_name.get(bandwidth_shares.rule_name_of_stream(stream))
            groups.setdefault(thread_group(lane, stream, rule), []).append((lane_id, stream))
    for keys in groups.values():
        wake_streams(random.Random().sample(keys, min(len(keys), settings.RS3GW_CARRY_THREADS)))


def take_turn(lane_id: int, stream: str) -> None:
    """Send a stream for one turn if its group has room; otherwise it is woken when there is."""
    key, lane = (lane_id, stream), Lane.objects.filter(pk=lane_id).first()
    if lane is None or not _groups.enter(
        key, thread_group(lane, stream, _rule_of_stream(lane, stream))
    ):
        return
    has_more = False
    try:
        with own_thread():
            has_more = send_stream(lane_id, stream)
    finally:
        wake_streams([*_groups.leave(key), *([key] if has_more else [])])


def send_stream(lane_id: int, stream: str, *, seconds_max: float = TURN_SECONDS) -> bool:
    """Send a stream's events in order for one turn; return whether it needs another turn."""
    key = (lane_id, stream)
    with _lock:
        if key in _sending:
            return False
        _sending[key] = False
    deadline = clock.monotonic() + seconds_max
    try:
        lane = Lane.objects.filter(pk=lane_id, state=LaneState.RUNNING).first()
        # Before the route, so that the turn notices an edit between the two.
        rule = None if lane is None else _rule_of_stream(lane, stream)
        route = None if lane is None else route_of(lane)
        rule_name = bandwidth_shares.rule_name_of_stream(stream)
        if lane is None or route is None or throttling.is_paused(lane, rule_name):
            return False
        has_more = _StreamTurn(lane, route, stream, rule, deadline).run()
    finally:
        with _lock:
            has_grown = _sending.pop(key)
    return has_more or has_grown


def send_all_streams(lane_id: int, *, seconds_max: float) -> None:
    """Give each waiting stream of a lane one turn, in this thread."""
    for due_lane_id, stream in due_streams():
        if due_lane_id == lane_id:
            send_stream(lane_id, stream, seconds_max=seconds_max)


def _rule_of_stream(lane: Lane, stream: str) -> Rule | None:
    """Return the rule whose name is part of a stream's name, or None."""
    name = bandwidth_shares.rule_name_of_stream(stream)
    return rule_index.rules_to_region(lane.destination).by_name.get(name) if name else None


class _StreamTurn:
    """One turn of sending a stream. Several of its batches may be under way at once."""

    def __init__(
        self, lane: Lane, route: Route, stream: str, rule: Rule | None, deadline: float
    ) -> None:
        self._lane = lane
        self._link = link_breakers.lane_key(lane)
        self._route = route
        self._stream = stream
        self._rule = rule
        self._deadline = deadline
        # The events that were read and not sent yet, and the rows of those that are under way.
        self._waiting: Retries = []
        self._rows_in_flight: set[int] = set()
        self._failed_rows: list[int] = []
        self._has_read_all = False

    def _must_end(self) -> bool:
        return stopping.is_stopping() or clock.monotonic() > self._deadline

    def _follow_limits(self) -> None:
        """Leave the place among unlimited streams when a limit is set, also during a request."""
        group = thread_group(self._lane, self._stream, self._rule)
        wake_streams(_groups.move((self._lane.pk, self._stream), group))

    def run(self) -> bool:
        """Send until nothing is left or the turn ends; return whether something is left."""
        try:
            sender = deliveries.connect(self._link, self._route)
            if sender is None:
                return False
            is_probe = link_breakers.get(self._link).state is BreakerState.HALF_OPEN
            with BatchesInFlight(sender, self._link) as in_flight:
                has_more = self._send_all(sender, in_flight)
        except TransferInterrupted:
            return not stopping.is_stopping()
        except cluster_transport.PeerError as error:
            self._back_off(error)
            return False
        if is_probe and not has_more:
            # Nobody else may send until the answer to the probe is recorded.
            deliveries.record_success(self._link)
        return has_more

    def _send_all(self, sender: Sender, in_flight: BatchesInFlight) -> bool:
        """Start batch after batch; return True if the turn ended before the stream was empty."""
        rule_name = bandwidth_shares.rule_name_of_stream(self._stream)
        while not self._must_end():
            if portion := self._next_portion(sender):
                parcels = [parcel for _, parcel in portion]
                limit = throttling.lowest_limit(self._lane, [parcels[0].rule])
                in_flight.wait_for_room(parcels, limit)
                if throttling.is_paused(self._lane, rule_name):
                    raise TransferInterrupted
                self._follow_limits()
                self._start(sender, portion, in_flight)
            elif in_flight.is_empty():
                return False
            if not self._waiting:
                # What the lane adds meanwhile shares a batch.
                in_flight.wait_for_any(GATHER_SECONDS if self._has_read_all else 0.0)
        return True

    def _next_portion(self, sender: Sender) -> Retries:
        """Return the next events that make one batch and belong to one rule."""
        client = client_for_overlap(sender)
        is_large = self._stream.startswith(bandwidth_shares.LARGE)
        events_max = self._route.events_max
        if is_large:
            events_max = 1 if client is None else LARGE_EVENTS_MAX
        waiting = self._waiting or self._read_waiting(events_max)
        if not waiting:
            return []
        rule = waiting[0][1].rule
        parcels = list(takewhile(lambda one: one.rule == rule, (one for _, one in waiting)))
        if client is None:
            count = batch_results.plan_transfer(
                [parcel.event.body_size_bytes for parcel in parcels],
                inline_max_bytes=MEDIUM_BYTES_MAX,
                total_max_bytes=throttling.batch_bytes(self._lane, rule, BATCH_BYTES),
            )
        else:
            count = count_for_batch(client, parcels, throttling.lowest_limit(self._lane, [rule]))
        self._waiting = waiting[count:]
        return waiting[:count]

    def _read_waiting(self, events_max: int) -> Retries:
        """Read the stream's next due events, and drop those that the destination no longer gets."""
        while True:
            _sending[self._lane.pk, self._stream] = False
            rows = Delivery.objects.filter(
                state=DeliveryState.RETRY,
                lane=self._lane,
                stream=self._stream,
                next_attempt_at__lte=clock.utcnow(),
            ).order_by("next_attempt_at", "pk")
            in_flight = self._rows_in_flight
            first = rows.values_list("pk", "event_id", "attempts")[: events_max + len(in_flight)]
            by_event = {
                event_id: Delivery(pk=pk, event_id=event_id, attempts=attempts)
                for pk, event_id, attempts in [r for r in first if r[0] not in in_flight][
                    :events_max
                ]
            }
            self._has_read_all = len(by_event) < events_max
            if not by_event:
                return []
            if _rule_of_stream(self._lane, self._stream) != self._rule:
                # This turn's route would drop what the edited rule has queued; start anew.
                _sending[self._lane.pk, self._stream] = self._has_read_all = True
                return []
            selected = [
                (by_event[entry.row_id], parcel)
                for entry in event_log.read_rows(list(by_event))
                if (parcel := self._route.select(entry))
            ]
            _delete_rows({row.pk for row in by_event.values()} - {row.pk for row, _ in selected})
            if selected:
                return selected

    def _is_still_needed(self, parcel: OutgoingEvent) -> bool:
        """Return False for an object that was replaced or deleted before its turn came.

        Its body may be gone, and the destination may have forgotten the delete already. A member
        gets the event anyway, because it waits for every change of this node.
        """
        event = parcel.event
        if event.kind != EventKind.PUT_OBJECT or parcel.rule is None or parcel.is_leaving:
            return True
        return database.fetch_one(_VERSION, (event.actor, event.seq)) is not None

    def _start(self, sender: Sender, portion: Retries, in_flight: BatchesInFlight) -> None:
        """Wait for bandwidth, and start sending the events of a portion that are still needed."""
        needed = [(row, parcel) for row, parcel in portion if self._is_still_needed(parcel)]
        _delete_rows({row.pk for row, _ in portion} - {row.pk for row, _ in needed})
        if not needed:
            return
        parcels = [parcel for _, parcel in needed]
        flow = throttling.Flow(
            self._lane,
            parcels[0].rule,
            lambda: self._must_end() or in_flight.has_failed,
            is_small=self._stream.startswith(bandwidth_shares.SMALL),
        )
        if parcels[0].rule is not None:
            flow.on_piece = partial(unfinished_sending.count_part, self._lane.pk, self._stream)
        flow.on_check = self._follow_limits
        request_ids.begin_batch()
        record = partial(self._record, needed, clock.monotonic())
        flow.wait_for_budget()
        self._rows_in_flight.update(row.pk for row, _ in needed)

        def send() -> tuple[int, list[ItemResult]]:
            try:
                return flow.send(partial(sender.send, parcels))
            except cluster_transport.PeerError:
                self._failed_rows.extend(row.pk for row, _ in needed)
                raise

        in_flight.start(parcels, send, record)

    def _record(
        self, portion: Retries, started: float, _: int, results: Sequence[ItemResult]
    ) -> None:
        """Store the destination's results for a portion; delete the rows of delivered events."""
        lane, parcels = self._lane, [parcel for _, parcel in portion]
        acked = deliveries.record_results(lane, parcels, results, portion, started)[0]
        counters = lane_counters.take_row_updates(lane)

        def save() -> None:
            _delete_rows({row.pk for row, parcel in portion if parcel.entry.position in acked})
            lanes.update(
                lane,
                events_delivered=lane_counters.Increment(len(acked)),
                last_success_at=clock.utcnow(),
                **counters,
            )

        commit.run(save)
        unfinished_sending.end_parts(lane.pk, self._stream)
        self._rows_in_flight.difference_update(row.pk for row, _ in portion)
        deliveries.record_success(self._link)

    def _back_off(self, error: cluster_transport.PeerError) -> None:
        """Try the failed events again later; the destination keeps what it has of a body."""
        asked_seconds = deliveries.record_failure(self._link, error)
        wait_seconds = asked_seconds or batch_results.lane_back_off(1, random.Random())
        now = clock.utcnow()
        rows = Delivery.objects.filter(pk__in=self._failed_rows)
        outcome = link_breakers.classify_error(error)
        rows.update(
            next_attempt_at=now + timedelta(seconds=wait_seconds),
            cause="" if outcome is None else outcome.reported,
            reason=error.message,
        )
        Lane.objects.filter(pk=self._lane.pk).update(last_error=error.message, last_error_at=now)
        logger.info(
            "stream %s to %s waits: %s", self._stream, self._lane.destination, error.message
        )


def _delete_rows(ids: Collection[int]) -> None:
    if ids:
        Delivery.objects.filter(pk__in=ids).delete()
