"""Keeps the traffic that replication sends to other regions within the bandwidth limits.

A limit can apply to all regions, one region, one bucket or one rule, and is named `scope/name`. A
lane is the queue of changes for one destination, and a body is an object's bytes. A thread that
sends for a lane makes a `Flow` its current one. Senders pass their bodies through
`throttle_chunks`, which waits as the limits of that flow require. Without a flow nothing waits.

The `Meter` counts bytes against the limits. All processes of a node share its state: in Redis, or
in a file if the node has no Redis. If that fails, each process counts for itself, so replication
goes on. For a limit that the region's nodes share, a node counts against its own share, which
`member_limits` computes.
"""

import logging
import math
import threading
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from contextvars import ContextVar
from functools import partial
from typing import Any

from django.conf import settings
from django.db.models import QuerySet

from cluster.rpc import peer_threads
from replication.core.bandwidth_schedule import BadLimit, Limit, parse_schedule
from replication.core.rule_options import PriorityClass
from replication.core.rules import Rule
from replication.log.bucket_owners import is_limit_for_former_owner
from replication.log.core import bandwidth_shares
from replication.log.core.bandwidth_shares import (
    ActiveLimit,
    LimitState,
    LimitStates,
    Tickets,
    Traffic,
)
from replication.log.senders import OutgoingEvent
from replication.log.sending import lanes, throttle_state
from replication.log.sending.throttle_state import Store
from replication.log.status import (
    lane_counters,
    member_limits,
    recent_rates,
    rule_index,
    unfinished_sending,
)
from replication.models import (
    BandwidthLimit,
    BucketReplicationConfig,
    DestinationKind,
    Lane,
    LaneState,
    LimitScope,
    ReplicationRegion,
)
from rs3gw.bodies.errors import TransferInterrupted as TransferInterrupted
from rs3gw.bodies.transfers.transfer_runs import Pacing
from rs3gw.common import clock, process_state, stopping
from rs3gw.common.cache import Expiring
from rs3gw.common.prepared_query import prepared, prepared_for_arguments

# For how many seconds limits and pauses that were read from the database are believed.
REFRESH_SECONDS = 1.0
logger = logging.getLogger(__name__)
# After the shared state has failed, a process counts locally for this many seconds.
STORE_RETRY_SECONDS = 5.0
# A body is sent in pieces. A piece is what the lowest limit allows in this many seconds, but within
# the two sizes below.
PIECE_SECONDS = 0.1
PIECE_BYTES_MIN = 256
PIECE_BYTES_MAX = 1024 * 1024
# A waiting piece is cut anew if a lower limit has made it so many times too large.
OVERSIZE_FACTOR = 4
# However low a limit is, a batch may have this many bytes.
BATCH_BYTES_MIN = 16 * 1024
# A body that would take more seconds than this is left to a stream, a side queue of the lane, so
# that it does not delay the small changes behind it.
WITH_LANE_SECONDS = 1.0
# Approximate size of an event without its body, used to divide a batch between rules.
EVENT_BYTES = 500
# The longest single sleep, in seconds, before limits and interruptions are checked again.
WAIT_SECONDS_MAX = 0.25
# A transfer that has to wait this many seconds for one piece is interrupted, because the receiver
# would give up. The receiver keeps what it has, and the rest is sent later.
PAUSE_SECONDS_MAX = 20.0


def _read_limits() -> dict[tuple[str, str], Limit]:
    """Read the stored limits by (scope, name), except those for a bucket's former owner."""
    return {
        (row.scope, row.name): row.to_limit()
        for row in _limit_rows()
        if not is_limit_for_former_owner(row)
    }


_limit_rows = prepared(BandwidthLimit.objects.all())
cached_limits = Expiring(_read_limits, REFRESH_SECONDS)
_cached_rules = Expiring(rule_index.enabled_rules, REFRESH_SECONDS)
clear_limit_cache = cached_limits.forget


def _enabled_rule(rule: Rule) -> Rule | None:
    return _cached_rules.get().get(rule.region, rule_index.NO_RULES).by_name.get(rule.name)


def latest_revision(rule: Rule) -> Rule:
    """Return a rule as it was last saved: a transfer outlasts the revision that began it."""
    stored = _enabled_rule(rule)
    return stored if stored is not None and stored.revision > rule.revision else rule


def limit_of_rule(rule: Rule) -> Limit:
    """Return the limit that is set in a rule, with the time until which an operator lifted it."""
    lifted = cached_limits.get().get((LimitScope.RULE.value, rule.name), Limit())
    try:
        schedule = parse_schedule(rule.schedule)
    except BadLimit:
        # A newer version wrote this schedule; use the plain limit.
        schedule = ()
    return Limit(
        bytes_per_second=rule.bandwidth_bytes_per_second,
        schedule=schedule,
        lifted_until=lifted.lifted_until,
        per_node=rule.limit_per_node,
    )


def all_limits() -> dict[str, Limit]:
    """Return all bandwidth limits by `scope/name`, including the limits of enabled rules."""
    stored = {"/".join(key): limit for key, limit in cached_limits.get().items() if limit.is_set}
    return stored | {
        f"rule/{rule.name}": limit_of_rule(rule)
        for of_region in rule_index.enabled_rules().values()
        for rule in of_region.ranked
        if rule.has_limit
    }


def region_limits(region: str) -> tuple[ActiveLimit, ...]:
    """Return the active limits on all traffic to a region: for all regions, and for this one."""
    names = ((LimitScope.NODE.value, ""), (LimitScope.REGION.value, region))
    limits = cached_limits.get()
    if not limits:
        return ()
    return bounds_now({"/".join(name): limits.get(name, Limit()) for name in names})


def tightest_limit(region: str, bucket: str) -> ActiveLimit | None:
    """Return the lowest limit that is sure to apply to a bucket's traffic to a region, or None."""
    rules = rule_index.rules_to_region(region).by_bucket.get(bucket, ()) if bucket else ()
    by_rule = [_lowest(rule_limits(rule)) for rule in rules]
    # Any of the bucket's rules may be the one that sends, so only the most generous one is sure.
    of_rules = max(by_rule, key=_rate_of, default=None)
    return _lowest([*region_limits(region), of_rules])


def _lowest(limits: Iterable[ActiveLimit | None]) -> ActiveLimit | None:
    return min(limits, key=_rate_of, default=None)


def _rate_of(limit: ActiveLimit | None) -> float:
    """Return a limit's bytes per second. None stands for no limit, and gives infinity."""
    return limit.bytes_per_second if limit else math.inf


def rule_limits(rule: Rule | None) -> tuple[ActiveLimit, ...]:
    """Return the active limits of a rule's latest revision, and of its bucket."""
    if rule is None:
        return ()
    rule = latest_revision(rule)
    limits, scope = cached_limits.get(), LimitScope.BUCKET.value
    if not (limits or rule.has_limit):
        return ()
    of_bucket = limits.get((scope, rule.bucket), Limit())
    return bounds_now(
        {f"{scope}/{rule.bucket}": of_bucket, f"rule/{rule.name}": limit_of_rule(rule)}
    )


def has_own_limit(rule: Rule | None) -> bool:
    """Return whether a rule waits for a limit of its own or of its bucket, not its region's."""
    if rule is None or not (own := _lowest(rule_limits(rule))):
        return False
    return own.bytes_per_second < _rate_of(_lowest(region_limits(rule.region)))


def bounds_now(limits: Mapping[str, Limit]) -> tuple[ActiveLimit, ...]:
    """Return the rate that each of these limits allows this node now, omitting inactive limits.

    The rate follows from the limit's schedule and, for a shared limit, from this node's share.
    """
    now, bounds = clock.now(), []
    for name, limit in limits.items():
        if rate := limit.rate_at(now):
            share = 1.0 if limit.per_node else member_limits.own_share(name)
            bounds.append(ActiveLimit(name, rate * share, share))
    return tuple(bounds)


def _count_for_rule(rule: Rule, size_bytes: int) -> None:
    """Count sent bytes for the rates of a rule and its bucket, and for the rule's progress."""
    recent_rates.count((f"bucket/{rule.bucket}", f"rule/{rule.name}"), size_bytes)
    unfinished_sending.count_for_rule(rule.name, size_bytes)


class Meter:
    """Counts bytes against limits, and computes the delay before the bytes may be sent.

    A sender first reserves its bytes with `take`, which returns tickets: its place in the queue of
    each limit. It then sleeps until `wait_seconds` returns 0 for those tickets.
    """

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._levels: dict[str, LimitState] = {}
        self._store: Store | None = None
        self._retry_at = 0.0

    def take(self, bounds: Sequence[ActiveLimit], traffic: Traffic, size_bytes: int) -> Tickets:
        """Reserve bytes under the given limits, and return the tickets for `wait_seconds`."""
        if not bounds:
            return {}

        def change(levels: LimitStates) -> tuple[LimitStates, Tickets]:
            return bandwidth_shares.reserve_bytes(
                levels, bounds, traffic, size_bytes, now=clock.monotonic()
            )

        names = [bound.name for bound in bounds]
        recent_rates.raise_own_peaks(names if size_bytes else ())
        return self._change(names, change)

    def give_back(self, tickets: Tickets, traffic: Traffic, size_bytes: int) -> None:
        """Cancel a reservation whose bytes will not be sent, so that nobody waits for them."""

        def change(levels: LimitStates) -> tuple[LimitStates, Tickets]:
            return bandwidth_shares.return_bytes(levels, tickets, traffic, size_bytes), {}

        self._change(list(tickets), change)

    def _change(self, names: Sequence[str], change: throttle_state.Change) -> Tickets:
        with self._lock:
            shared = self._in_store(lambda store: store.change(names, change))
            if shared is not None:
                return shared
            levels, tickets = change(self._levels)
            self._levels = dict(levels)
            return tickets

    def wait_seconds(
        self, bounds: Sequence[ActiveLimit], traffic: Traffic, tickets: Tickets
    ) -> float:
        """Return the delay before checking again; 0.0 if the counted bytes may be sent."""
        if not bounds or not tickets:
            return 0.0
        return bandwidth_shares.wait_seconds(
            self._read(bounds), bounds, traffic, tickets, now=clock.monotonic()
        )

    def paid_bytes(self, bounds: Sequence[ActiveLimit]) -> dict[str, float]:
        """Return how many bytes each limit has let pass on this node so far."""
        levels, now = self._read(bounds) if bounds else {}, clock.monotonic()
        return {bound.name: bandwidth_shares.paid_bytes(levels, bound, now=now) for bound in bounds}

    def _read(self, bounds: Sequence[ActiveLimit]) -> LimitStates:
        """Return the state of the limits: the shared state if possible, or else this process's."""
        with self._lock:
            levels = self._in_store(lambda store: store.read([b.name for b in bounds]))
            return self._levels if levels is None else levels

    def debt_seconds(self, bounds: Sequence[ActiveLimit], traffic: Traffic) -> float:
        """Return how long to wait until the bytes counted so far are within the limits."""
        return self.wait_seconds(bounds, traffic, self.take(bounds, traffic, 0)) if bounds else 0.0

    def clear(self) -> None:
        with self._lock:
            self._levels, self._store, self._retry_at = {}, None, 0.0

    def _in_store[T](self, work: Callable[[Store], T]) -> T | None:
        """Run `work` on the shared state and return its result; None if that is unavailable."""
        if clock.monotonic() < self._retry_at:
            return None
        try:
            self._store = self._store or throttle_state.store_for_broker(settings.CELERY_BROKER_URL)
            if self._store is not None:
                return work(self._store)
        except throttle_state.ERRORS as error:
            logger.warning(
                "the shared bandwidth count is unavailable; this process counts locally: %s", error
            )
        self._retry_at = clock.monotonic() + STORE_RETRY_SECONDS
        return None


meter = process_state.resettable(Meter())


class Flow:
    """The traffic of one lane for one rule, to which limits apply. Several threads may send it.

    Args:
        rule: The rule; None for traffic within the region and for a batch of several rules.
        must_end: Is called between two pieces of a body, and returns True to end the transfer.
        is_small: Whether to give the traffic the priority of small changes, and not the rule's.

    Attributes:
        on_piece: Is called with the size of each piece of a body that was sent.
        on_check: Is called about once a second while bodies are sent or wait for a limit.
    """

    def __init__(
        self, lane: Lane, rule: Rule | None, must_end: Callable[[], bool], *, is_small: bool = False
    ) -> None:
        self.lane = lane
        self.must_end = must_end
        self._rule = rule
        urgency = PriorityClass.NORMAL if rule is None else rule.priority_class
        self._traffic = Traffic.CHANGES if is_small else Traffic(urgency.value)
        self.on_piece: Callable[[int], None] = lambda _size_bytes: None
        self.on_check: Callable[[], None] = lambda: None
        self._paced_bytes = 0
        self._counting = threading.Lock()
        self._checked_at = clock.monotonic()
        self._has_stopped = False
        self._was_enabled = rule is not None and _enabled_rule(rule) is not None

    def pacing(self) -> Pacing:
        """Return the callbacks with which the code that transfers bodies obeys this flow."""
        rate_now = partial(lowest_limit, self.lane, [self._rule])
        was_unlimited = rate_now() == math.inf
        return Pacing(
            paced=self._paced_until,
            bytes_per_second=rate_now,
            name=f"{self._traffic} {self._rule.name if self._rule else ''}",
            # Under a new limit it begins again, to leave the connections of unlimited transfers.
            must_end=lambda: self.must_end() or (was_unlimited and rate_now() < math.inf),
        )

    def paced(self, chunks: Iterable[bytes], *, is_whole: bool = False) -> Iterator[bytes]:
        """Yield the chunks in pieces, as fast as the limits allow; see `throttle_chunks`."""
        return self._paced_until(chunks, stopping.is_stopping if is_whole else self.must_end)

    def _paced_until(
        self, chunks: Iterable[bytes], must_end: Callable[[], bool]
    ) -> Iterator[bytes]:
        """Split chunks into pieces, wait before each as the limits require, and count it."""
        for chunk in chunks:
            start = 0
            while start < len(chunk):
                bounds = active_limits(self.lane, self._rule)
                piece = chunk[start : start + _chunk_size_bytes(bounds)]
                waited_seconds = self._wait(bounds, len(piece), must_end)
                if waited_seconds is None:
                    continue
                yield piece
                with self._counting:
                    self._paced_bytes += len(piece)
                self._count(len(piece), waited_seconds)
                self.on_piece(len(piece))
                start += len(piece)
                self.checkpoint()

    def send[T](self, send: Callable[[], tuple[int, T]]) -> tuple[int, T]:
        """Call `send` with this flow as the current one, and count the bytes that it has sent.

        `send` returns the number of bytes and a result, and this method returns the same pair.
        """
        with use_flow(self):
            sent_bytes, results = send()
        # `throttle_chunks` has counted its bytes already.
        with self._counting:
            rest_bytes = max(0, sent_bytes - self._paced_bytes)
            self._paced_bytes = 0
        self._count(rest_bytes)
        if bounds := active_limits(self.lane, self._rule):
            meter.take(bounds, self._traffic, rest_bytes)
        return sent_bytes, results

    def _count(self, size_bytes: int, waited_seconds: float = 0.0) -> None:
        """Add sent bytes to the statistics of the lane, the region and the rule."""
        lane_counters.count_sent(self.lane.pk, size_bytes, waited_seconds)
        if self.lane.destination_kind == DestinationKind.REGION:
            recent_rates.count(("node/", f"region/{self.lane.destination}"), size_bytes)
        if self._rule is not None:
            _count_for_rule(self._rule, size_bytes)

    def present_debt(self) -> Tickets:
        """Return the tickets that are paid when the bytes sent so far are within the limits."""
        return meter.take(active_limits(self.lane, self._rule), self._traffic, 0)

    def seconds_until_paid(self, tickets: Tickets) -> float:
        """Return how long tickets have to wait under the limits that apply now."""
        return meter.wait_seconds(active_limits(self.lane, self._rule), self._traffic, tickets)

    def wait_for_budget(self) -> None:
        """Wait until the sent bytes are within the limits, or raise `TransferInterrupted`."""
        began = clock.monotonic()
        # Only for the present debt: the bodies of other batches make new debts all the time.
        tickets = self.present_debt()
        while seconds := self.seconds_until_paid(tickets):
            if self.must_end():
                raise TransferInterrupted
            self._check_for_pause()
            peer_threads.release_database()
            clock.sleep(min(seconds, WAIT_SECONDS_MAX))
        lane_counters.count_sent(self.lane.pk, 0, clock.monotonic() - began)

    def _wait(
        self, bounds: Sequence[ActiveLimit], size_bytes: int, must_end: Callable[[], bool]
    ) -> float | None:
        """Reserve `size_bytes`, wait until they may be sent, and return the seconds waited.

        Returns None, with nothing reserved, if a limit has fallen so far that the piece is too big.

        Raises:
            TransferInterrupted: `must_end` became true, the transfer was paused, or the wait
                exceeded `PAUSE_SECONDS_MAX`.
        """
        if self._has_stopped or must_end():
            raise TransferInterrupted
        tickets = meter.take(bounds, self._traffic, size_bytes)
        if not tickets:
            return 0.0
        began = clock.monotonic()
        try:
            while seconds := meter.wait_seconds(bounds, self._traffic, tickets):
                peer_threads.release_database()
                clock.sleep(min(seconds, WAIT_SECONDS_MAX))
                if must_end() or clock.monotonic() - began > PAUSE_SECONDS_MAX:
                    raise TransferInterrupted
                self._check_for_pause()
                bounds = active_limits(self.lane, self._rule)
                if size_bytes > OVERSIZE_FACTOR * _chunk_size_bytes(bounds):
                    meter.give_back(tickets, self._traffic, size_bytes)
                    return None
        except TransferInterrupted:
            meter.give_back(tickets, self._traffic, size_bytes)
            raise
        return clock.monotonic() - began

    def checkpoint(self) -> None:
        """Once a second, save the progress and stop if an operator has paused the transfer."""
        if lane_counters.is_flush_due(self.lane.pk):
            # A large body may take hours, but the destination is answering.
            counters = lane_counters.take_row_updates(self.lane)
            lanes.update(self.lane, last_success_at=clock.utcnow(), **counters)
        self._check_for_pause()

    def _check_for_pause(self) -> None:
        """Raise `TransferInterrupted` in every thread of this flow, once it has been paused."""
        if not self._has_stopped and clock.monotonic() - self._checked_at >= REFRESH_SECONDS:
            self._checked_at = clock.monotonic()
            self.on_check()
            if self._is_switched_off() or self.is_stopped():
                self._has_stopped = True
        if self._has_stopped:
            raise TransferInterrupted

    def _is_switched_off(self) -> bool:
        return self._was_enabled and self._rule is not None and _enabled_rule(self._rule) is None

    def is_stopped(self) -> bool:
        """Return whether the lane, its region or the rule is paused; other flows override this."""
        return is_paused(self.lane, self._rule.name if self._rule else "")


_current: ContextVar[Flow | None] = ContextVar("flow", default=None)


@contextmanager
def use_flow(flow: Flow) -> Iterator[Flow]:
    """Make a flow the current one of this thread."""
    token = _current.set(flow)
    try:
        yield flow
    finally:
        _current.reset(token)


def current_pacing() -> Pacing:
    """Return the `Pacing` of this thread's flow, or one that never waits if there is no flow."""
    flow = _current.get()
    return Pacing() if flow is None else flow.pacing()


def count_saved_bytes(size_bytes: int) -> None:
    """Add the bytes that compression has saved to the statistics of this thread's lane."""
    flow = _current.get()
    if flow is not None:
        lane_counters.count_saved_bytes(flow.lane.pk, size_bytes)


def throttle_chunks(chunks: Iterable[bytes], *, is_whole: bool = False) -> Iterable[bytes]:
    """Return an iterable that yields chunks as fast as the limits of this thread's flow allow.

    Iterating raises `TransferInterrupted` if the transfer must stop.

    Args:
        is_whole: Whether the transfer cannot be resumed. It is then interrupted only if the worker
            stops or an operator pauses it.
    """
    flow = _current.get()
    return chunks if flow is None else flow.paced(chunks, is_whole=is_whole)


@prepared_for_arguments
def _running_lane(lane_id: int) -> QuerySet[Lane, Any]:
    return Lane.objects.filter(pk=lane_id, state=LaneState.RUNNING).values_list("pk")


@prepared_for_arguments
def _paused_rule(name: str) -> QuerySet[BucketReplicationConfig, Any]:
    return BucketReplicationConfig.objects.filter(name=name, is_paused=True).values_list("pk")


@prepared_for_arguments
def _paused_region(name: str) -> QuerySet[ReplicationRegion, Any]:
    return ReplicationRegion.objects.filter(name=name, is_enabled=False).values_list("pk")


def is_region_paused(lane: Lane) -> bool:
    is_to_region = lane.destination_kind == DestinationKind.REGION
    return is_to_region and bool(_paused_region(lane.destination))


def is_paused(lane: Lane, rule_name: str) -> bool:
    """Return whether an operator has paused a lane, its region or a rule."""
    is_rule_paused = bool(rule_name and _paused_rule(rule_name))
    return is_rule_paused or not _running_lane(lane.pk) or is_region_paused(lane)


def was_paused_since(rule: Rule) -> bool:
    """Return whether a later revision of a rule has paused it."""
    latest = latest_revision(rule)
    return latest is not rule and latest.is_paused


def active_limits(lane: Lane, rule: Rule | None) -> tuple[ActiveLimit, ...]:
    """Return the limits that apply now to a lane and a rule. Lanes within the region have none."""
    if lane.destination_kind != DestinationKind.REGION:
        return ()
    return region_limits(lane.destination) + rule_limits(rule)


def lowest_limit(lane: Lane, rules: Iterable[Rule | None]) -> float:
    """Return the lowest bytes per second allowed for a lane and any of the rules, or infinity."""
    distinct = {rule and rule.name: rule for rule in (None, *rules)}.values()
    bounds = [bound for rule in distinct for bound in active_limits(lane, rule)]
    return min((bound.bytes_per_second for bound in bounds), default=math.inf)


def batch_bytes(lane: Lane, rule: Rule | None, bytes_max: int) -> int:
    """Return how many bytes to send in one request: what the limits allow in a second."""
    return int(max(BATCH_BYTES_MIN, min(bytes_max, lowest_limit(lane, [rule]))))


def lane_body_bytes_max(lane: Lane, rule: Rule | None, bytes_max: int) -> int:
    """Return the size of the largest body that the lane sends itself, and not through a stream."""
    allowed = [
        int(bound.bytes_per_second * WITH_LANE_SECONDS) for bound in active_limits(lane, rule)
    ]
    return min([bytes_max, *(max(BATCH_BYTES_MIN, size_bytes) for size_bytes in allowed)])


def charge_rule_limits(parcels: Sequence[OutgoingEvent], sent_bytes: int) -> None:
    """Divide the bytes of a batch among its rules, and count them against their limits."""
    sizes: dict[str, int] = {}
    rules: dict[str, Rule] = {}
    for parcel in parcels:
        rule, size_bytes = parcel.rule, parcel.entry.event.body_size_bytes
        if rule is not None:
            rules[rule.name] = rule
            sizes[rule.name] = sizes.get(rule.name, 0) + size_bytes + EVENT_BYTES
    for name, size_bytes in sizes.items():
        part_bytes = sent_bytes * size_bytes // sum(sizes.values())
        _count_for_rule(rules[name], part_bytes)
        meter.take(rule_limits(rules[name]), Traffic.CHANGES, part_bytes)


def _chunk_size_bytes(bounds: Sequence[ActiveLimit]) -> int:
    """Return the size of the pieces in which a body is sent under these limits."""
    if not bounds:
        return PIECE_BYTES_MAX
    lowest_rate = min(bound.bytes_per_second for bound in bounds)
    return int(min(PIECE_BYTES_MAX, max(PIECE_BYTES_MIN, lowest_rate * PIECE_SECONDS)))
