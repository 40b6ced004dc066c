"""Sends the logged changes of a bucket that gets a new rule, without delaying other buckets.

A lane that goes back sends the changes of all other buckets again, and loses its worker. So a few
changes are queued as retries instead. A worker selects each batch by the current rules.
"""

from django.conf import settings

from replication.core.events import EventKind
from replication.core.rules import Rule
from replication.log import event_log
from replication.log.sending import lanes
from replication.models import (
    Delivery,
    DeliveryState,
    DestinationKind,
    Lane,
)
from rs3gw.common import clock, database

QUEUED_EVENTS_MAX = 200
# A lane without a worker goes back if that makes it read at most this many events.
REREAD_EVENTS_MAX = 200
_RETRY_LANES = (
    "UPDATE replication_lane SET attempts = 0, next_attempt_at = NULL "
    "WHERE destination_kind = 'region' AND destination = %s"
)
_LOGGED = (
    "SELECT shard, position, id, body_size_bytes FROM replication_replicationeventrecord "
    "WHERE bucket = %s AND origin_region <> %s AND kind <> %s LIMIT %s"
)


def send_logged_changes(rule: Rule, *, is_copied: bool = False) -> None:
    """Make the lanes to a region of rs3gw nodes send the logged changes of a new rule's bucket.

    Args:
        is_copied: Whether the region has the bucket already, so that its creation is not sent.
    """
    region, bucket = rule.region, rule.bucket
    # This also locks the rows, so that no worker takes a lane until the rule is committed.
    database.execute(_RETRY_LANES, (region,))
    # After a fail-over, most of the log has come from that region, and never goes back.
    unwanted = region if rule.is_mirror else "", str(EventKind.CREATE_BUCKET) if is_copied else ""
    events = sorted(database.fetch_all(_LOGGED, (bucket, *unwanted, QUEUED_EVENTS_MAX + 1)))
    if not events:
        return
    to_region = Lane.objects.filter(destination_kind=DestinationKind.REGION, destination=region)
    if (
        len(events) > QUEUED_EVENTS_MAX
        or any(size_bytes > settings.RS3GW_INLINE_BODY_MAX_BYTES for *_, size_bytes in events)
        or Delivery.objects.filter(event__in=[pk for _, _, pk, _ in events]).exists()
    ):
        lanes.restart_region_lanes(region, bucket)
        return
    for lane in to_region.filter(shard__in={shard for shard, *_ in events}):
        _resend(lane, {position: pk for shard, position, pk, _ in events if shard == lane.shard})


def _resend(lane: Lane, id_by_position: dict[int, int]) -> None:
    # A worker may be ahead of the cursor that it has saved.
    passed = {
        position: pk
        for position, pk in id_by_position.items()
        if lane.lease_token or position <= lane.cursor
    }
    if not passed:
        return
    first = min(passed)
    if not lane.lease_token and event_log.last_position(lane.shard) - first < REREAD_EVENTS_MAX:
        Lane.objects.filter(pk=lane.pk).update(cursor=first - 1)
        return
    now = clock.utcnow()
    Delivery.objects.bulk_create(
        Delivery(
            lane=lane, event_id=pk, state=DeliveryState.RETRY, next_attempt_at=now, created_at=now
        )
        for pk in passed.values()
    )
