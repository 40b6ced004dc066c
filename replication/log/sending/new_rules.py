"""Sends the logged changes of a bucket that gets a new rule, without delaying other buckets.

A lane that goes back sends the changes of all other buckets again, and loses its worker. So a few
changes are queued as retries instead. A worker selects each batch by the current rules.
"""

from django.conf import settings

from replication.log import event_log
from replication.log.sending import lanes
from replication.models import (
    Delivery,
    DeliveryState,
    DestinationKind,
    Lane,
    ReplicationEventRecord,
)
from rs3gw.common import clock

QUEUED_EVENTS_MAX = 200
# A lane without a worker goes back if that makes it read at most this many events.
REREAD_EVENTS_MAX = 200


def send_logged_changes(region: str, bucket: str) -> None:
    """Make the lanes to a region of rs3gw nodes send a bucket's changes that are in the log."""
    to_region = Lane.objects.filter(destination_kind=DestinationKind.REGION, destination=region)
    # This also locks the rows, so that no worker takes a lane until the rule is committed.
    to_region.update(attempts=0, next_attempt_at=None)
    logged = ReplicationEventRecord.objects.filter(bucket=bucket)
    columns = logged.values_list("shard", "position", "pk", "body_size_bytes")
    events = sorted(columns[: QUEUED_EVENTS_MAX + 1])
    if not events:
        return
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
