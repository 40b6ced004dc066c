"""Pauses single rules while the other rules to their region keep running.

The lanes pass the events of a paused rule, so nothing else waits behind them. Each lane's position
is saved, and the log is kept from there. When the rule is resumed, its lanes go back to that
position; the region recognises what it has already. If more waits than the log may keep for a
region, the position is given up, and a comparison finds what is missing.
"""

from django.conf import settings
from django.db.models import Count, Min, Sum

from replication.log.core.applied_by_all import BacklogLimits, exceeded_limit
from replication.models import (
    BucketReplicationConfig,
    Delivery,
    DeliveryState,
    DestinationKind,
    Lane,
    ReplicationEventRecord,
    RulePause,
)
from rs3gw.common import clock

# This ends a running lease: its worker would save an outdated position.
_LEASE_LOST = {"lease_token": "", "lease_until": None}


def apply_pause_state(rule: BucketReplicationConfig) -> None:
    """Save the lanes' positions if a rule was paused; go back to them if it was resumed.

    Runs in the transaction that changes the rule. `rule.region` must be loaded.
    """
    lanes = Lane.objects.filter(
        destination_kind=DestinationKind.REGION, destination=rule.region.name
    )
    if rule.is_enabled and rule.is_paused:
        for lane in lanes.exclude(pauses__rule=rule):
            RulePause.objects.create(
                rule=rule, lane=lane, position=_delivered_up_to(lane), created_at=clock.utcnow()
            )
        lanes.update(**_LEASE_LOST)
        return
    if rule.is_enabled:
        for pause in rule.pauses.filter(lane__in=lanes, is_outgrown=False):
            behind = lanes.filter(pk=pause.lane_id, cursor__gt=pause.position)
            behind.update(cursor=pause.position, **_LEASE_LOST)
    rule.pauses.all().delete()


def _delivered_up_to(lane: Lane) -> int:
    """Return the position up to which a lane has delivered everything, retries included."""
    retrying = Delivery.objects.filter(lane=lane, state=DeliveryState.RETRY)
    first = retrying.aggregate(first=Min("event__position"))["first"]
    return lane.cursor if first is None else min(lane.cursor, int(first) - 1)


def retention_floors() -> dict[int, int]:
    """Return the position in each shard up to which no paused rule needs the log."""
    kept = RulePause.objects.filter(is_outgrown=False)
    by_shard = kept.values("lane__shard").annotate(least=Min("position"))
    return dict(by_shard.values_list("lane__shard", "least"))


def enforce_limits() -> None:
    """Drop the saved positions of rules whose backlog exceeds the log's limits."""
    limits = BacklogLimits(
        events=settings.RS3GW_REGION_OUTBOX_MAX_EVENTS,
        size_bytes=settings.RS3GW_REGION_OUTBOX_MAX_BYTES,
        age_seconds=settings.RS3GW_REGION_OUTBOX_MAX_AGE_SECONDS,
    )
    kept = RulePause.objects.filter(is_outgrown=False).select_related("lane", "rule")
    for pause in kept:
        events = ReplicationEventRecord.objects.filter(
            shard=pause.lane.shard, position__gt=pause.position, bucket=pause.rule.bucket
        )
        sums = events.aggregate(
            changes=Count("pk"), size=Sum("body_size_bytes"), oldest=Min("created_at")
        )
        oldest = sums["oldest"] or clock.utcnow()
        is_too_much = exceeded_limit(
            limits,
            events=sums["changes"],
            size_bytes=int(sums["size"] or 0),
            age_seconds=(clock.utcnow() - oldest).total_seconds(),
        )
        if is_too_much:
            RulePause.objects.filter(pk=pause.pk).update(is_outgrown=True)
