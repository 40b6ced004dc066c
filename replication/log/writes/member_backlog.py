"""The members' replication backlog, which every write checks for backpressure.

It is read at most once a second in each process, from cursors and positions. Of the log itself,
only the age of one entry in each shard is read.
"""

from django.conf import settings
from django.db.models import Count, Min

from replication.log.core.backpressure import Backlog, BackpressureLimits, BackpressurePolicy
from replication.models import (
    Delivery,
    DeliveryState,
    DestinationKind,
    Lane,
)
from rs3gw.common import clock, database
from rs3gw.common.cache import Expiring
from rs3gw.common.prepared_query import prepared
from rs3gw.storage.models import ClockShard

REFRESH_SECONDS = 1.0
_NEXT_EVENT = (
    "SELECT created_at FROM replication_replicationeventrecord "
    "WHERE shard = %s AND position > %s ORDER BY position LIMIT 1"
)
_positions = prepared(ClockShard.objects.values_list("shard", "position"))
_cursors = prepared(
    Lane.objects.filter(destination_kind=DestinationKind.MEMBER).values_list(
        "destination", "shard", "cursor"
    )
)
_waiting_beside_lanes = prepared(
    Delivery.objects.filter(
        state=DeliveryState.RETRY,
        lane__in=Lane.objects.filter(destination_kind=DestinationKind.MEMBER),
    )
    .exclude(stream="")
    .values_list("lane__destination")
    .annotate(Count("pk"), Min("event__created_at"))
)


def default_limits() -> BackpressureLimits:
    return BackpressureLimits(
        policy=BackpressurePolicy(settings.RS3GW_BACKPRESSURE_POLICY),
        soft_age_seconds=settings.RS3GW_BACKPRESSURE_SOFT_AGE_SECONDS,
        hard_age_seconds=settings.RS3GW_BACKPRESSURE_HARD_AGE_SECONDS,
        soft_events=settings.RS3GW_BACKPRESSURE_SOFT_EVENTS,
        hard_events=settings.RS3GW_BACKPRESSURE_HARD_EVENTS,
    )


def read_backlog() -> Backlog:
    """Return the backlog of the member that is furthest behind."""
    positions = dict(_positions())
    lacking: dict[str, int] = {}
    oldest_cursors: dict[int, int] = {}
    for name, shard, cursor in _cursors():
        count = positions.get(shard, 0) - cursor
        if count > 0:
            lacking[name] = lacking.get(name, 0) + count
            oldest_cursors[shard] = min(cursor, oldest_cursors.get(shard, cursor))
    ages = [_age_seconds(shard, cursor) for shard, cursor in oldest_cursors.items()]
    for name, count, oldest in _waiting_beside_lanes():
        lacking[name] = lacking.get(name, 0) + count
        ages.append(max(0.0, (clock.utcnow() - oldest).total_seconds()))
    return Backlog(age_seconds=max(ages, default=0.0), events=max(lacking.values(), default=0))


def _age_seconds(shard: int, cursor: int) -> float:
    first = database.fetch_one(_NEXT_EVENT, (shard, cursor))
    return max(0.0, clock.now() - database.to_datetime(first[0]).timestamp()) if first else 0.0


cached = Expiring(read_backlog, REFRESH_SECONDS)
current = cached.get
