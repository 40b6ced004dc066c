"""Keeps the circuit breakers of this node's links to other nodes and regions.

A link is the traffic of one kind to one destination. Data traffic comes from lanes, the background
queues of changes. Control traffic is what a client's request sends to a member, a node of this
region. A breaker is closed while its link works. After repeated failures it opens, and nothing is
sent. When a probe is due it becomes half open, and one request tests the link.

`core.circuit_breaker` has the rules. All processes of a node share the breakers as `PeerLink` rows,
which are written only when a breaker changes its state. Each process counts its own failures.
"""

import logging
import random
import threading
from collections.abc import Callable, Iterable
from dataclasses import asdict, dataclass, replace
from datetime import datetime
from functools import lru_cache, partial
from operator import itemgetter

from django.conf import settings
from django.db.models import F

from cluster import selectors as cluster_selectors
from cluster import transport as cluster_transport
from cluster.core import diagnoses
from cluster.core.node import NodeInfo
from cluster.errors import PeerTooOld
from cluster.rpc import recent_failures
from cluster.rpc.membership_endpoints import PING
from cluster.rpc.peer_threads import threads
from replication.log.core import circuit_breaker as core
from replication.log.core.circuit_breaker import (
    Breaker,
    BreakerLimits,
    BreakerState,
    Outcome,
    Permission,
)
from replication.log.errors import DestinationRefused
from replication.log.member_endpoints import EVENTS
from replication.log.sending import event_transport, lanes
from replication.models import DestinationKind, Lane, LinkState, LinkTraffic, PeerLink
from rs3gw.common import clock, process_state
from rs3gw.common.commit_detection import cached_while_quiet
from rs3gw.common.prepared_query import prepared

logger = logging.getLogger(__name__)
# For how many seconds a process uses the rows that it has read.
CACHE_SECONDS = 0.5
# After a success on a healthy link, further successes are not recorded for this many seconds.
STEADY_SECONDS = 1.0
# For how many seconds after a failed request the clients' requests skip a member.
SKIP_SECONDS = 1.0
# How often the update of a row is tried while other processes keep changing the row.
CHANGE_ATTEMPTS = 5
Change = Callable[[Breaker], Breaker]


@dataclass(frozen=True, slots=True)
class LinkKey:
    """Identifies a breaker: a destination and the kind of traffic."""

    kind: str
    destination: str
    traffic: str


def link_key_from_row(row: PeerLink) -> LinkKey:
    return LinkKey(row.kind, row.destination, row.traffic)


def breaker_from_row(row: PeerLink) -> Breaker:
    """Convert a row into a breaker. A probe that a wrong clock put too far ahead becomes due."""
    probe_at = _to_timestamp(row.probe_at)
    longest = settings.RS3GW_BREAKER_OPEN_MAX_SECONDS + BreakerLimits().probe_seconds
    if probe_at > clock.now() + longest:
        probe_at = 0.0
    cause = Outcome(row.cause) if row.cause else Outcome.OK
    return Breaker(
        state=BreakerState(row.state),
        since=_to_timestamp(row.since),
        openings=row.openings,
        probe_at=probe_at,
        probed_at=min(_to_timestamp(row.probed_at), clock.now()),
        cause=Outcome.WRONG_CLOCK if row.has_wrong_clock else cause,
        reason=row.reason,
        force=BreakerState(row.force) if row.force else None,
        force_until=_to_timestamp(row.force_until),
    )


def _breaker_columns(breaker: Breaker) -> dict[str, object]:
    """Return the values of the columns in which a breaker is stored."""
    return {
        "state": breaker.state.value,
        "since": _to_datetime(breaker.since),
        "openings": breaker.openings,
        "probe_at": _to_datetime(breaker.probe_at),
        "probed_at": _to_datetime(breaker.probed_at),
        "cause": "" if breaker.cause is Outcome.OK else breaker.cause.reported,
        "has_wrong_clock": breaker.cause is Outcome.WRONG_CLOCK,
        "reason": breaker.reason,
        "force": breaker.force.value if breaker.force else "",
        "force_until": _to_datetime(breaker.force_until),
    }


def _to_timestamp(moment: datetime | None) -> float:
    return moment.timestamp() if moment else 0.0


def _to_datetime(seconds: float) -> datetime | None:
    return clock.from_ms(int(seconds * 1000)) if seconds else None


class RequestNotSent(cluster_transport.PeerUnreachable):
    """No request was sent, so this says nothing about the destination."""


def lane_key(lane: Lane) -> LinkKey:
    """Return the key of the breaker that a lane's traffic passes."""
    return LinkKey(str(lane.destination_kind), lane.destination, LinkTraffic.DATA.value)


@lru_cache(maxsize=256)
def member_key(node_id: str, traffic: LinkTraffic = LinkTraffic.CONTROL) -> LinkKey:
    return LinkKey(DestinationKind.MEMBER.value, node_id, traffic.value)


def region_key(name: str) -> LinkKey:
    return LinkKey(DestinationKind.REGION.value, name, LinkTraffic.DATA.value)


def breaker_limits() -> BreakerLimits:
    return BreakerLimits(
        failures_in_row=settings.RS3GW_BREAKER_FAILURES,
        open_seconds=settings.RS3GW_BREAKER_OPEN_SECONDS,
        open_seconds_max=settings.RS3GW_BREAKER_OPEN_MAX_SECONDS,
    )


_link_names = prepared(PeerLink.objects.only("kind", "destination", "traffic"))
_all_links = cached_while_quiet(prepared(PeerLink.objects.all()))


class _Breakers:
    """This process's cache of the breakers, with the failures that it has counted itself."""

    def __init__(self) -> None:
        self._lock = threading.RLock()
        self._read_at = -CACHE_SECONDS
        self._rows: dict[LinkKey, Breaker] = {}
        self._counted: dict[LinkKey, Breaker] = {}
        self._steady_until: dict[LinkKey, float] = {}
        # The destinations of the rows that are not simply closed.
        self._troubled: set[str] = set()

    def is_known_closed(self, destination: str) -> bool:
        """Return whether the cached rows are fresh, and allow all traffic to a destination."""
        is_fresh = clock.monotonic() - self._read_at < CACHE_SECONDS
        return is_fresh and destination not in self._troubled

    def _set_rows(self, rows: dict[LinkKey, Breaker]) -> None:
        self._rows = rows
        self._troubled = {
            key.destination
            for key, breaker in rows.items()
            if breaker.state is not BreakerState.CLOSED or breaker.force is not None
        }

    def is_steady(self, key: LinkKey) -> bool:
        """Return whether another success changes nothing, because one was just recorded."""
        return clock.monotonic() < self._steady_until.get(key, 0.0)

    def get(self, key: LinkKey) -> Breaker:
        """Return a link's breaker, from rows that may be up to `CACHE_SECONDS` old."""
        with self._lock:
            is_old = clock.monotonic() - self._read_at >= CACHE_SECONDS
            if is_old:
                # Other threads use the old rows instead of reading them too.
                self._read_at = clock.monotonic()
        if is_old:
            rows = {link_key_from_row(row): breaker_from_row(row) for row in _all_links()}
            with self._lock:
                self._set_rows(rows)
        with self._lock:
            return self.with_counts(key, self._rows.get(key, Breaker()))

    def put(self, key: LinkKey, breaker: Breaker) -> None:
        """Cache a breaker that this process has just computed, including its counts."""
        has_failed = any(map(itemgetter(1), breaker.recent))
        is_steady = breaker.state is BreakerState.CLOSED and not has_failed
        with self._lock:
            self._set_rows(self._rows | {key: breaker})
            self._counted[key] = breaker
            self._steady_until[key] = clock.monotonic() + STEADY_SECONDS if is_steady else 0.0

    def with_counts(self, key: LinkKey, breaker: Breaker) -> Breaker:
        """Return a breaker from its row together with the results that this process has counted."""
        with self._lock:
            counted = self._counted.get(key)
        if counted is None or counted.state is not breaker.state:
            return breaker
        return replace(breaker, failures=counted.failures, recent=counted.recent)

    def forget(self) -> None:
        """Drop the cached rows; call it after rows were created or deleted."""
        with self._lock:
            self._read_at = -CACHE_SECONDS
            self._set_rows({})
            self._counted, self._steady_until = {}, {}


_breakers = _Breakers()
# The links for which this process has a background probe under way.
_probing: set[LinkKey] = set()
clear_cache = process_state.on_reset(_breakers.forget)
get = _breakers.get


def send_permission(key: LinkKey) -> Permission:
    """Return whether the caller may send on a link, must wait, or is to probe it.

    Only one caller gets `PROBE`, and that caller must report the result with `record_outcome`.
    """
    now = clock.now()
    allowed = get(key).permission(now)
    if allowed is not Permission.PROBE:
        return allowed
    return Permission.PROBE if _claim_probe(key, now) else Permission.WAIT


def _claim_probe(key: LinkKey, now: float) -> bool:
    """Try to become the one caller that probes a link, and return whether that succeeded."""
    claimed = False

    def claim(breaker: Breaker) -> Breaker:
        nonlocal claimed
        claimed = breaker.permission(now) is Permission.PROBE
        return core.begin_probe(breaker, now=now, limits=breaker_limits()) if claimed else breaker

    return _update_breaker(key, claim) and claimed


def next_try_at(key: LinkKey) -> datetime:
    """Return the earliest time at which something may be sent on a link."""
    return clock.from_ms(int(get(key).next_try_at(clock.now()) * 1000))


def record_outcome(key: LinkKey, outcome: Outcome | None, reason: str = "") -> bool:
    """Record the result of a request; return whether the destination has recovered.

    `outcome` is None if no request was sent.
    """
    if outcome is None or (outcome is Outcome.OK and _breakers.is_steady(key)):
        return False

    def change(breaker: Breaker) -> Breaker:
        return core.record_outcome(
            breaker,
            outcome,
            now=clock.now(),
            rng=random.Random(),
            limits=breaker_limits(),
            reason=reason,
        )

    before = get(key)
    after = change(before)
    if core.has_same_stored_fields(before, after):
        _breakers.put(key, after)
        return False
    if not _update_breaker(key, change):
        return False
    is_closed = get(key).state is BreakerState.CLOSED
    logger.log(
        logging.INFO if is_closed else logging.WARNING,
        "the link to %s (%s) is %s: %s",
        key.destination,
        key.traffic,
        get(key).state.value,
        reason or "it answers",
    )
    return is_closed and before.state is not BreakerState.CLOSED


def classify_error(error: Exception) -> Outcome | None:
    """Classify an error as a link outcome; None if no request was sent."""
    if isinstance(error, RequestNotSent):
        return None
    if isinstance(error, DestinationRefused):
        return error.outcome
    if isinstance(error, PeerTooOld):
        return Outcome.NEEDS_UPGRADE
    if isinstance(error, cluster_transport.PeerRefused):
        is_clock = error.cause is diagnoses.Cause.CLOCK
        return Outcome.WRONG_CLOCK if is_clock else core.outcome_of_status(error.status)
    if isinstance(error, cluster_transport.PeerUnreachable):
        return Outcome.UNREACHABLE
    return Outcome.FAILED


def is_breaker_open(node_id: str) -> bool:
    """Return whether a member's control link is out of use, and start a probe if one is due."""
    if _breakers.is_known_closed(node_id):
        return False
    key = member_key(node_id)
    allowed = get(key).permission(clock.now())
    if allowed is Permission.PROBE:
        start_probe(key)
    return allowed is not Permission.SEND


def should_skip_member(node_id: str) -> bool:
    """Return whether clients must not wait for a member: it is failing, or its breaker is open.

    A timeout counts only if it was as long as that of a batch: a slow member is still asked.
    """
    is_failing = recent_failures.is_failing(
        node_id, within_seconds=SKIP_SECONDS, timeout_seconds=EVENTS.timeout_seconds
    )
    return is_failing or is_breaker_open(node_id)


def usable_members(nodes: Iterable[NodeInfo]) -> list[NodeInfo]:
    """Return those of the nodes that `should_skip_member` does not exclude."""
    return [node for node in nodes if not should_skip_member(node.node_id)]


def on_member_failed(node_id: str) -> None:
    """Open the links to a member that the failure detector reports as failed."""
    reason = f"{node_id} has failed: its heartbeats have stopped."

    def change(breaker: Breaker) -> Breaker:
        if breaker.state is not BreakerState.CLOSED:
            return breaker
        return core.trip(
            breaker,
            Outcome.UNREACHABLE,
            now=clock.now(),
            rng=random.Random(),
            limits=breaker_limits(),
            reason=reason,
        )

    for traffic in LinkTraffic:
        _update_breaker(member_key(node_id, traffic), change)


def on_member_message(node_id: str) -> None:
    """Probe an unreachable member soon, because a message from it has arrived."""
    _probe_member_early(node_id, core.after_inbound_message)


def on_member_answered(node_id: str) -> None:
    """Use a member again, because it has answered a heartbeat or gossip after being silent.

    Clients' writes use the member again at once. Its lanes first probe it, so that they begin with
    small batches. The failure detector's verdict is not enough for this, because the verdict does
    not change in a short network cut, nor while only the member's own requests get through.
    """
    recent_failures.record_response(node_id)
    key = member_key(node_id)
    if get(key).cause in core.ENDED_BY_CONTACT and _update_breaker(
        key, partial(core.after_answered_heartbeat, now=clock.now())
    ):
        logger.info("the link to %s (%s) is closed: it answers", node_id, key.traffic)
    on_member_message(node_id)


def on_member_recovered(node_id: str) -> None:
    """Probe a member soon, because it is active again."""
    recent_failures.record_response(node_id)
    _probe_member_early(node_id, core.with_early_probe)


def _probe_member_early(node_id: str, reschedule: Callable[..., Breaker]) -> None:
    """Bring the probes of a member's links forward, and start those that no lane will make."""
    for traffic in LinkTraffic:
        key = member_key(node_id, traffic)
        if _probe_early(key, reschedule) and not _is_probed_by_lane(key):
            start_probe(key)


def _is_probed_by_lane(key: LinkKey) -> bool:
    """Return whether a lane will probe this link, which it does only if it has work."""
    return key.traffic == LinkTraffic.DATA and key in map(lane_key, lanes.unfinished_member_lanes())


def on_region_message(name: str) -> None:
    """Probe an unreachable region soon, because a message from it has arrived."""
    _probe_early(region_key(name), core.after_inbound_message)


def on_region_answered(name: str) -> None:
    """Count a region's answer to another request as a successful probe, if no lane has work.

    Otherwise an idle node would report until its next write that it has stopped sending there.
    """
    key = region_key(name)
    if get(key).state is not BreakerState.CLOSED and not lanes.has_pending_events():
        on_region_message(name)
        if send_permission(key) is Permission.PROBE:
            record_outcome(key, Outcome.OK)


def close_all() -> None:
    """Close all breakers, because this node itself was the cause of the failures."""
    PeerLink.objects.exclude(state=LinkState.CLOSED).update(
        state=LinkState.CLOSED,
        since=clock.utcnow(),
        openings=0,
        probe_at=None,
        cause="",
        has_wrong_clock=False,
        reason="",
        revision=F("revision") + 1,
    )


def probe_soon(key: LinkKey) -> None:
    """Probe a destination as soon as possible, because its settings have changed."""
    _probe_early(key, core.with_early_probe)


def _probe_early(key: LinkKey, reschedule: Callable[..., Breaker]) -> bool:
    """Move a link's next probe as `reschedule` says, and wake its lanes; return whether it did."""
    before = get(key)
    # A breaker stays half open if its process ends during the probe, so it needs another one too.
    if before.state is BreakerState.CLOSED:
        return False

    def change(breaker: Breaker) -> Breaker:
        return reschedule(breaker, now=clock.now(), limits=breaker_limits())

    # Lanes are also woken for a probe that is due anyway.
    is_same = core.has_same_stored_fields(before, change(before))
    if is_same and before.permission(clock.now()) is not Permission.PROBE:
        return False
    _update_breaker(key, change)
    lanes.wake_lanes(key.destination, kind=key.kind)
    return True


def force_state(key: LinkKey, state: BreakerState | None, *, until: float, author: str) -> None:
    """Force a link open or closed until a time; None ends that."""
    _update_breaker(
        key, lambda breaker: core.with_forced_state(breaker, state, until=until), force_by=author
    )
    lanes.wake_lanes(key.destination, kind=key.kind)


def ensure_rows() -> None:
    """Create the rows of links that have lanes, and delete those of links that have none."""
    wanted = set()
    for lane in lanes.lane_addresses():
        wanted.add(lane_key(lane))
        if lane.destination_kind == DestinationKind.MEMBER:
            wanted.add(member_key(lane.destination))
    rows = {link_key_from_row(row): row for row in _link_names()}
    for key in wanted - set(rows):
        PeerLink.objects.get_or_create(**asdict(key))
    gone = [row.pk for key, row in rows.items() if key not in wanted]
    if gone:
        PeerLink.objects.filter(pk__in=gone).delete()


def start_probe(key: LinkKey) -> None:
    """Probe a link to a member in the background, unless such a probe is under way already."""
    if key in _probing:
        return
    _probing.add(key)
    if not threads.submit((key.destination, PING.method, PING.path), partial(_probe, key)):
        _probing.discard(key)


def _probe(key: LinkKey) -> None:
    """Ping a member and record the result, if a probe is due and this thread wins the claim."""
    try:
        if send_permission(key) is Permission.PROBE:
            record_outcome(key, *_ping(key.destination))
    except Exception:
        logger.exception("a probe of %s failed", key.destination)
    finally:
        _probing.discard(key)


def _ping(node_id: str) -> tuple[Outcome | None, str]:
    """Ping a member; return the outcome and the error message."""
    node = cluster_selectors.member(node_id)
    if node is None:
        return Outcome.UNTRUSTED, f"{node_id} is no longer a member."
    try:
        event_transport.PeerSender(cluster_transport.client(node)).ping()
    except cluster_transport.PeerError as error:
        return classify_error(error), error.message
    return Outcome.OK, ""


def _update_breaker(key: LinkKey, change: Change, **fields: object) -> bool:
    """Apply `change` to a link's stored breaker, and return whether the row was changed.

    The row is updated only if its revision is still the same, and otherwise read again. `fields`
    are further columns to set.
    """
    for _ in range(CHANGE_ATTEMPTS):
        row, _ = PeerLink.objects.get_or_create(**asdict(key))
        before = _breakers.with_counts(key, breaker_from_row(row))
        after = change(before)
        if core.has_same_stored_fields(before, after):
            _breakers.put(key, after)
            return False
        changed = PeerLink.objects.filter(pk=row.pk, revision=row.revision)
        if changed.update(**_breaker_columns(after), **fields, revision=row.revision + 1):
            _breakers.put(key, after)
            return True
    return False
