"""Creates lanes, finds those with events to send, and leases them to workers."""

from collections.abc import Callable, Collection, Mapping, Sequence
from datetime import datetime, timedelta
from functools import lru_cache
from typing import Any
from uuid import uuid4

from django.conf import settings
from django.db.models import Case, Count, Exists, F, OuterRef, Q, QuerySet, When

from cluster import selectors as cluster_selectors
from cluster.core.node import NodeInfo
from replication.core.failure_causes import Cause
from replication.log import event_log, region_hooks
from replication.log.core.batch_results import LANE_BACK_OFF_CAP_SECONDS
from replication.log.status import member_progress
from replication.log.status.lane_counters import Increment
from replication.models import (
    BucketReplicationConfig,
    Delivery,
    DeliveryState,
    DestinationKind,
    Lane,
    LaneState,
    ReplicationRegion,
)
from rs3gw.common import clock, database, hlc, identity, process_state
from rs3gw.common.commit_detection import cached_while_quiet
from rs3gw.common.prepared_query import prepared, prepared_exists, prepared_for_arguments
from rs3gw.storage import short_transactions
from rs3gw.storage.clock_shards import shard_count
from rs3gw.storage.models import ClockShard

LEASE_SECONDS = 60
# How long the database may take to answer a query that compares with the present time.
QUERY_SECONDS_MAX = 60
# Tokens of this process's leases begin with `_PROCESS`; `_in_use` has those that still count.
_PROCESS = uuid4().hex[:8]
_in_use: set[str] = set()
_LANES_WITH_NEW_EVENTS = (
    "SELECT l.id, l.shard, l.next_attempt_at, l.lease_until FROM replication_lane l "
    "JOIN storage_clockshard c ON c.shard = l.shard AND c.position > l.cursor "
    "WHERE l.state = 'running' AND (l.destination_kind <> 'member' OR (%s AND NOT EXISTS "
    "(SELECT 1 FROM replication_eviction e WHERE e.node_id = %s AND e.ended_at IS NULL)))"
)
_FREE_LANES_BEHIND = (
    "SELECT l.id, l.shard, l.cursor, c.actor, l.peer_actor FROM replication_lane l "
    "JOIN storage_clockshard c ON c.shard = l.shard AND c.position > l.cursor "
    "WHERE l.destination_kind = 'member' AND l.destination = %s AND l.lease_until IS NULL"
)
_NEXT_EVENT_BETWEEN = (
    "SELECT l.id FROM replication_lane l JOIN replication_replicationeventrecord e "
    "ON e.shard = l.shard AND e.position = l.cursor + 1 "
    "WHERE l.destination_kind = 'member' AND e.hlc BETWEEN %s AND %s"
)
_WAITING = (
    "SELECT EXISTS (SELECT 1 FROM replication_delivery WHERE state = 'retry') OR EXISTS "
    "(SELECT 1 FROM replication_lane l LEFT JOIN storage_clockshard c ON c.shard = l.shard "
    "WHERE l.lease_token <> '' OR (l.state = 'running' AND l.cursor < c.position))"
)
_ANY_REGION_LANE = "SELECT 1 FROM replication_lane WHERE destination_kind <> 'member' LIMIT 1"
_LOG_END_AND_LEASE = (
    "SELECT c.position, l.lease_until FROM storage_clockshard c LEFT JOIN replication_lane l "
    "ON l.id = %s AND l.lease_token = %s AND l.state = 'running' WHERE c.shard = %s"
)
# As `_available_filter`.
_IS_AVAILABLE = (
    "state = 'running' AND (next_attempt_at IS NULL OR next_attempt_at <= %s OR "
    "next_attempt_at > %s) AND (lease_until IS NULL OR lease_until <= %s OR lease_until > %s)"
)
all_lanes = prepared(Lane.objects.all())
# Without their times and counters, which are slow to read.
lane_addresses = prepared(
    Lane.objects.only("destination_kind", "destination", "shard", "peer_actor")
)
_leases = prepared(Lane.objects.exclude(lease_token="").only("lease_token"))
_has_retries = prepared_exists(Delivery.objects.filter(state=DeliveryState.RETRY))
_has_regions = cached_while_quiet(prepared_exists(ReplicationRegion.objects.all()))
_regions_of_rules = prepared(
    ReplicationRegion.objects.filter(
        Exists(BucketReplicationConfig.objects.filter(region=OuterRef("pk"), is_enabled=True))
    ).values_list("name")
)
# This also ends a running lease: its worker would save a position of the old run.
_RESET: dict[str, Any] = {
    "cursor": 0,
    "attempts": 0,
    "next_attempt_at": None,
    "lease_token": "",
    "lease_until": None,
}


def ensure_lanes() -> None:
    """Create the lanes that membership and rules need, and delete those of departed nodes.

    A lane to a member begins at the oldest event of the log, so the member also gets what was
    written before it was known. A member whose writer id has changed has a new disk, and its lane
    begins again. An evicted member has no lane.
    """
    evicted = member_progress.evicted_ids()
    peers = [node for node in cluster_selectors.peers() if node.node_id not in evicted]
    existing = {
        (lane.destination_kind, lane.destination, lane.shard): lane for lane in lane_addresses()
    }
    wanted = [(DestinationKind.MEMBER.value, node.node_id) for node in peers]
    shared = region_hooks.regions_sharing_settings()
    names = sorted({name for (name,) in _regions_of_rules()}.union(shared))
    wanted += [(DestinationKind.REGION.value, name) for name in names]
    for kind, name in wanted:
        for shard in range(shard_count()):
            if (kind, name, shard) not in existing:
                Lane.objects.get_or_create(destination_kind=kind, destination=name, shard=shard)
    _restart_lanes_of_new_disks(peers, list(existing.values()))
    if cluster_selectors.own_removal_record() is not None:
        # A removed node knows no members. After it has joined again, its lanes go on where they
        # stopped.
        return
    member_ids = {node.node_id for node in peers}
    for kind, name in {key[:2] for key in existing}:
        if kind == DestinationKind.MEMBER and name not in member_ids:
            delete_lanes(kind, name)


def deliveries_to(kind: str, destination: str) -> QuerySet[Delivery]:
    lanes = Lane.objects.filter(destination_kind=kind, destination=destination)
    return Delivery.objects.filter(lane__in=lanes)


def delete_lanes(kind: str, destination: str) -> None:
    short_transactions.delete_in_batches(deliveries_to(kind, destination))
    Lane.objects.filter(destination_kind=kind, destination=destination).delete()


def _restart_lanes_of_new_disks(peers: Sequence[NodeInfo], existing: Sequence[Lane]) -> None:
    actors = {node.node_id: node.actor for node in peers if node.actor}
    for lane in existing:
        actor = actors.get(lane.destination)
        if lane.destination_kind != DestinationKind.MEMBER or actor is None:
            continue
        if lane.peer_actor != actor:
            is_new_disk = lane.peer_actor != 0
            Lane.objects.filter(pk=lane.pk).update(
                peer_actor=actor, **(_RESET if is_new_disk else {})
            )


def interrupt_region_lanes(region_name: str) -> QuerySet[Lane]:
    """End the leases of the lanes to a region, so that their cursors stand still; return them."""
    lanes = Lane.objects.filter(destination_kind=DestinationKind.REGION, destination=region_name)
    lanes.update(**_RESET | {"cursor": F("cursor")})
    return lanes


def waiting_lane_ids(shards: Collection[int], *, for_members: bool = True) -> list[int]:
    """Return the lanes of these shards that have new events and no worker, with one statement."""
    now = clock.utcnow()
    backoff_end, lease_end = _max_backoff_and_lease_end(now)
    grown = database.fetch_all(_LANES_WITH_NEW_EVENTS, (for_members, identity.load().node_id))
    return [
        lane_id
        for lane_id, shard, backoff_until, leased_until in grown
        if shard in shards
        and not _is_in_period(backoff_until, now, backoff_end)
        and not _is_in_period(leased_until, now, lease_end)
    ]


def _is_in_period(moment: object, start: datetime, end: datetime) -> bool:
    return moment is not None and start < database.to_datetime(moment) <= end


def has_pending_events() -> bool:
    """Return whether any event is pending or in flight to a destination."""
    row = database.fetch_one(_WAITING, ())
    return row is not None and bool(row[0])


def has_region_lanes() -> bool:
    return _has_regions() and database.fetch_one(_ANY_REGION_LANE, ()) is not None


def due_lane_ids(head_start_seconds: float = 0.0) -> list[int]:
    """Return the lanes with new events or due retries that no worker has leased.

    Args:
        head_start_seconds: Younger events are left to their writers, which push them to members.
    """
    due = waiting_lane_ids(range(shard_count()))
    if due and head_start_seconds:
        times = [hlc.pack(clock.now_ms() + int(s * 1000)) for s in (-head_start_seconds, 1)]
        pushed = {lane_id for (lane_id,) in database.fetch_all(_NEXT_EVENT_BETWEEN, times)}
        due = [lane_id for lane_id in due if lane_id not in pushed]
    if not _has_retries():
        return due
    now = clock.utcnow()
    retrying = Lane.objects.filter(
        _available_filter(now),
        state=LaneState.RUNNING,
        deliveries__state=DeliveryState.RETRY,
        deliveries__stream="",
        deliveries__next_attempt_at__lte=now,
    )
    if member_progress.is_rejoining():
        retrying = retrying.exclude(destination_kind=DestinationKind.MEMBER)
    return sorted({*due, *retrying.values_list("pk", flat=True).distinct()})


def is_any_member_behind(seconds: float) -> bool:
    """Return whether an event has waited for a member for so long."""
    before = hlc.pack(clock.now_ms() - int(seconds * 1000))
    return database.fetch_one(_NEXT_EVENT_BETWEEN, (0, before)) is not None


def _available_filter(now: datetime) -> Q:
    """Return the condition that a lane is neither leased nor backing off.

    A time that is too far in the future was saved while the clock was wrong, and counts as over.
    """
    backoff_end, lease_end = _max_backoff_and_lease_end(now)
    backs_off = Q(next_attempt_at__gt=now, next_attempt_at__lte=backoff_end)
    is_leased = Q(lease_until__gt=now, lease_until__lte=lease_end)
    return ~backs_off & ~is_leased


def _max_backoff_and_lease_end(now: datetime) -> tuple[datetime, datetime]:
    """Return until when a lane can back off, and until when it can be leased, at most."""
    longest = max(LANE_BACK_OFF_CAP_SECONDS, settings.RS3GW_BREAKER_OPEN_MAX_SECONDS)
    return (
        now + timedelta(seconds=longest + QUERY_SECONDS_MAX),
        now + timedelta(seconds=LEASE_SECONDS + QUERY_SECONDS_MAX),
    )


def take_lease(lane_id: int, now: datetime) -> Lane | None:
    """Lease a lane and return it; None if another worker has it or it must not be sent now."""
    token = _PROCESS + uuid4().hex[len(_PROCESS) :]
    _in_use.add(token)
    backoff_end, lease_end = _max_backoff_and_lease_end(now)
    lease = {"lease_token": token, "lease_until": now + timedelta(seconds=LEASE_SECONDS)}
    times = [now, backoff_end, now, lease_end]
    if not _update_where(f"id = %s AND {_IS_AVAILABLE}", [lane_id, *times], lease):
        _in_use.discard(token)
        return None
    return next(iter(_lanes_with_id(lane_id)), None)


@prepared_for_arguments
def _lanes_with_id(lane_id: int) -> QuerySet[Lane]:
    return Lane.objects.filter(pk=lane_id)


def update_leased(lane: Lane, **fields: object) -> bool:
    """Change a leased lane; return False if the lease was lost."""
    return _update_where("id = %s AND lease_token = %s", [lane.pk, lane.lease_token], fields)


def update(lane: Lane, **fields: object) -> None:
    """Change a lane's row, whoever has leased it."""
    _update_where("id = %s", [lane.pk], fields)


def _update_where(condition: str, parameters: Sequence[Any], fields: Mapping[str, Any]) -> bool:
    """Set or increment columns of a lane; return whether one matched.

    All writers wait while a lane is saved, and the ORM takes ten times as long as the statement.
    """
    connection = database.thread_connection()
    columns, values = [], []
    for name, value in fields.items():
        is_added = isinstance(value, Increment)
        columns.append(f'"{name}" = "{name}" + %s' if is_added else f'"{name}" = %s')
        values.append(value.amount if is_added else value)
    adapted = [
        connection.ops.adapt_datetimefield_value(value) if isinstance(value, datetime) else value
        for value in (*values, *parameters)
    ]
    statement = f'UPDATE "replication_lane" SET {", ".join(columns)} WHERE {condition}'  # noqa: S608
    return database.execute(statement, adapted) == 1


def log_end_and_lease(lane: Lane) -> tuple[int, bool]:
    """Return the last position of a lane's shard, and whether the lane runs under this lease."""
    row = database.fetch_one(_LOG_END_AND_LEASE, (lane.pk, lane.lease_token, lane.shard))
    position, lease_until = row or (0, None)
    return position, lease_until is not None and database.to_datetime(lease_until) > clock.utcnow()


def release(lane: Lane, **fields: object) -> None:
    """End the lease of a lane, and change its row at the same time."""
    # If the database fails now, the next sweep sees that nobody uses this lease.
    _in_use.discard(lane.lease_token)
    update_leased(lane, lease_token="", lease_until=None, **fields)


def free_abandoned_lanes() -> None:
    """End leases whose worker is gone.

    A worker that was killed, or whose database failed, could not end them. So a process ends the
    leases of all others once, at its start. A worker that is still alive notices that it has lost
    its lease.
    """
    _free_leases_of_other_processes()
    for lane in _leases():
        if lane.lease_token.startswith(_PROCESS) and lane.lease_token not in _in_use:
            update_leased(lane, lease_token="", lease_until=None)


@process_state.resettable
@lru_cache(maxsize=1)
def _free_leases_of_other_processes() -> None:
    others = Lane.objects.exclude(lease_token__startswith=_PROCESS).exclude(lease_token="")
    others.update(lease_token="", lease_until=None)


def confirm_frontiers(
    node_id: str,
    frontiers: Mapping[int, int],
    *,
    peer_actor: int = 0,
    position_of: Callable[[int, int, int, int], int] = event_log.confirmed_position,
) -> None:
    """Move the lanes to a member up to what it reports to have applied of this node's changes.

    These events count as delivered, whoever brought them. With `peer_actor`, a lane that has
    begun again for another disk of the member stays where it is.
    """
    for lane_id, shard, cursor, actor, disk in database.fetch_all(_FREE_LANES_BEHIND, (node_id,)):
        if not (frontier := frontiers.get(actor, 0)) or peer_actor not in (0, disk):
            continue
        confirmed = position_of(shard, cursor, actor, frontier)
        if confirmed > cursor:
            fields = {
                "cursor": confirmed,
                "events_delivered": Increment(confirmed - cursor),
                "last_success_at": clock.utcnow(),
            }
            _update_where('id = %s AND "cursor" = %s', [lane_id, cursor], fields)


def log_positions() -> dict[int, int]:
    return dict(ClockShard.objects.values_list("shard", "position"))


def unfinished_member_lanes(through: dict[int, int] | None = None) -> dict[Lane, int]:
    """Return the lanes to members that have not delivered everything, with the number of events.

    Retries count, parked events do not.

    Args:
        through: Earlier `log_positions`, after which no event counts.
    """
    positions, is_retry = through or log_positions(), Q(deliveries__state=DeliveryState.RETRY)
    if through:
        ends = [When(shard=shard, then=position) for shard, position in through.items()]
        is_retry &= Q(deliveries__event__position__lte=Case(*ends))
    members = Lane.objects.filter(destination_kind=DestinationKind.MEMBER)
    return {
        lane: left
        for lane in members.annotate(retrying=Count("deliveries", filter=is_retry))
        if (left := max(0, positions.get(lane.shard, 0) - lane.cursor) + lane.retrying)
    }


def wake_lanes(name: str, *, kind: str = DestinationKind.MEMBER) -> None:
    """Retry the lanes to a member or region now, because it has recovered or was upgraded."""
    waiting = Delivery.objects.filter(state=DeliveryState.RETRY, cause=Cause.NEEDS_UPGRADE)
    waiting.filter(lane__destination_kind=kind, lane__destination=name).update(
        next_attempt_at=clock.utcnow()
    )
    Lane.objects.filter(destination_kind=kind, destination=name).update(
        next_attempt_at=None, attempts=0
    )
