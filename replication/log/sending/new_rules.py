"""Sends the logged changes of a bucket that gets a new rule, without delaying other buckets.

A lane that goes back sends the changes of all other buckets again, and loses its worker. So a few
changes are queued as retries instead, and many in the rule's streams, which are sent beside the
lane. A worker selects each batch by the current rules.
"""

from django.conf import settings
from django.db import connection
from django.db.models import Count, Min, Q

from replication.core.events import EventKind
from replication.core.rules import Rule
from replication.log import event_log
from replication.log.core import bandwidth_shares
from replication.log.sending import lanes
from replication.models import (
    Delivery,
    DeliveryState,
    DestinationKind,
    Lane,
    LaneState,
    ReplicationEventRecord,
)
from rs3gw.bodies.core.transfer_window import MEDIUM_BYTES_MAX
from rs3gw.common import clock, database

QUEUED_EVENTS_MAX = 200
# They are queued in the rule's transaction, which keeps all writers waiting.
STREAMED_EVENTS_MAX = 100_000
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
# Settings stay in the lane, ahead of new objects. `+ 0` makes SQLite use the index of buckets.
_QUEUE_IN_STREAMS = (
    "INSERT INTO replication_delivery "
    "(lane_id, event_id, state, attempts, cause, reason, next_attempt_at, created_at, stream) "
    "SELECT %s, id, 'retry', 0, '', '', %s, %s, CASE WHEN key = '' THEN '' "
    "WHEN body_size_bytes <= %s THEN %s WHEN body_size_bytes <= %s THEN %s ELSE %s END "
    "FROM replication_replicationeventrecord "
    "WHERE bucket = %s AND origin_region <> %s AND shard + 0 = %s AND position <= %s "
    "ORDER BY position ON CONFLICT (lane_id, event_id) DO UPDATE "
    "SET state = 'retry', attempts = 0, next_attempt_at = excluded.next_attempt_at"
)


def send_logged_changes(rule: Rule, *, is_copied: bool = False) -> None:
    """Make the lanes to a region of rs3gw nodes send the logged changes of a new rule's bucket.

    Args:
        is_copied: Whether the region has the bucket already, so that its creation is not sent.
    """
    region, bucket = rule.region, rule.bucket
    # This also locks the rows, so that no worker takes a lane until the rule is committed.
    database.execute(_RETRY_LANES, (region,))
    unwanted = _unwanted_origin(rule), str(EventKind.CREATE_BUCKET) if is_copied else ""
    events = sorted(database.fetch_all(_LOGGED, (bucket, *unwanted, QUEUED_EVENTS_MAX + 1)))
    if not events:
        return
    to_region = Lane.objects.filter(destination_kind=DestinationKind.REGION, destination=region)
    if (
        len(events) > QUEUED_EVENTS_MAX
        or any(size_bytes > settings.RS3GW_INLINE_BODY_MAX_BYTES for *_, size_bytes in events)
        or Delivery.objects.filter(event__in=[pk for _, _, pk, _ in events]).exists()
    ):
        reconnect_and_resend(rule)
        return
    for lane in to_region.filter(shard__in={shard for shard, *_ in events}):
        _resend(lane, {position: pk for shard, position, pk, _ in events if shard == lane.shard})


def reconnect_and_resend(rule: Rule) -> None:
    """End the leases of the lanes to a rule's region, and send its bucket's changes again."""
    to_region = lanes.interrupt_region_lanes(rule.region)
    events = ReplicationEventRecord.objects.filter(bucket=rule.bucket)
    by_shard = events.exclude(origin_region=_unwanted_origin(rule)).values_list("shard")
    deletions = Count("pk", filter=Q(kind=EventKind.DELETE_BUCKET))
    for shard, first, count, deleted in by_shard.annotate(
        first=Min("position"), count=Count("pk"), deleted=deletions
    ):
        for lane in to_region.filter(shard=shard, cursor__gte=first):
            would_delay = (
                lane.state == LaneState.RUNNING and lane.cursor - first >= REREAD_EVENTS_MAX
            )
            # Only the lane keeps the deletion of a bucket in order with its objects.
            if would_delay and count <= STREAMED_EVENTS_MAX and not deleted:
                _queue_in_streams(lane, rule)
            else:
                lanes.update(lane, cursor=first - 1)


def _unwanted_origin(rule: Rule) -> str:
    """After a fail-over, most of the log has come from the other region, and never goes back."""
    return rule.region if rule.is_mirror else ""


def _queue_in_streams(lane: Lane, rule: Rule) -> None:
    now = connection.ops.adapt_datetimefield_value(clock.utcnow())
    streams_by_size = (
        settings.RS3GW_INLINE_BODY_MAX_BYTES,
        bandwidth_shares.small_change_stream(rule.name),
        MEDIUM_BYTES_MAX,
        bandwidth_shares.MEDIUM + rule.name,
        bandwidth_shares.LARGE[0] + rule.name,
    )
    passed = rule.bucket, _unwanted_origin(rule), lane.shard, lane.cursor
    database.execute(_QUEUE_IN_STREAMS, (lane.pk, now, now, *streams_by_size, *passed))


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
