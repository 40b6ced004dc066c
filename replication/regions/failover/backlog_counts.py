"""Counts, for all buckets at once, the changes that this node has yet to send to another region.

A fail-over, which makes the other region take the writes, needs to know what would be lost. An
unsent change is in one of two places. It is either in the log, ahead of the cursor of its lane (the
queue to that region), or the lane has set it aside in a `Delivery` row, to retry it or to park it
for an operator. Changes of users, keys and other settings that the regions share are counted under
the pseudo-bucket `SHARED_SETTINGS`.
"""

from collections import Counter
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, replace
from datetime import timedelta
from typing import Any

from django.conf import settings
from django.db import transaction
from django.db.models import Count, Exists, F, Min, Q, QuerySet, Sum

from cluster import selectors as cluster
from replication.core import failure_causes
from replication.core.failure_causes import Cause
from replication.log import bucket_owners
from replication.log.status import rule_backlog, selectors
from replication.log.status.rule_backlog import SHARED_SETTINGS, RuleBacklog
from replication.models import (
    Delivery,
    DeliveryState,
    DestinationKind,
    Lane,
    LaneState,
    ReplicationEventRecord,
    ReplicationRegion,
)
from replication.regions.failover.core import BucketReport
from rs3gw.common import clock, database, identity
from rs3gw.common.prepared_query import prepared_for_arguments
from rs3gw.storage import clock_shards, rows

# A change that fails for one of these causes is retried, but does not arrive until a person acts.
LASTING_CAUSES = (Cause.SEALED, Cause.NEEDS_UPGRADE)
# Counts, by bucket, the events from a given region that lie after a position in a shard of the log.
_ARRIVED_AFTER = (
    "SELECT bucket, COUNT(*) FROM replication_replicationeventrecord "
    "WHERE shard = %s AND position > %s AND origin_region = %s GROUP BY bucket"
)


@dataclass(frozen=True, slots=True, kw_only=True)
class BacklogCounts:
    """The backlog of this node towards one region.

    Attributes:
        is_running: Whether the region is enabled and all lanes to it are running.
        in_log: The changes that the lanes have not reached yet, by the name of their rule.
        set_aside: The retried and parked changes, by bucket.
        states: The pairs of bucket and delivery state that occur among those changes.
        rates: The number of object changes that this region made in the last minute, by bucket.
        arriving: The changes from the other region that this node has not yet passed on to all
            nodes of its own region, by bucket.
        settings_problem: Why some shared settings cannot be sent, and what to do; "" if all can.
    """

    region: str
    is_running: bool
    in_log: Mapping[str, RuleBacklog]
    set_aside: Mapping[str, RuleBacklog]
    states: set[tuple[str, str]]
    rates: Mapping[str, int]
    arriving: Counter[str]
    settings_problem: str

    def report(self, bucket: str, rule_names: Iterable[str]) -> BucketReport:
        """Return the backlog of one bucket with these rules. Parked changes block the bucket."""
        waiting = sum(
            (self.in_log.get(name, RuleBacklog()) for name in rule_names),
            self.set_aside.get(bucket, RuleBacklog()),
        )
        report = BucketReport(
            bucket=bucket,
            other_bucket=bucket,
            # A lane may have gone back between the two counts.
            waiting=waiting.changes or int((bucket, DeliveryState.RETRY) in self.states),
            waiting_bytes=int(waiting.size_bytes),
            waiting_seconds=waiting.seconds,
            changes_per_minute=self.rates.get(bucket, 0),
            arriving=self.arriving[bucket],
        )
        if (bucket, DeliveryState.PARKED) not in self.states:
            return report
        fact = f"{self.region} refuses changes of {bucket}"
        return report.blocked(fact, "retry or skip them under Events.")

    def with_settings(self, report: BucketReport) -> BucketReport:
        """Return a bucket's report with the backlog of the shared settings added.

        The settings matter for every bucket, because no client can use a bucket without its keys.
        """
        settings_report = self.report(SHARED_SETTINGS, [SHARED_SETTINGS])
        return replace(
            report,
            waiting_settings=settings_report.waiting,
            arriving=report.arriving + settings_report.arriving,
            missing=report.missing or self.settings_problem,
        )


def wait_for_open_writes() -> None:
    """Wait until all write transactions that are open now have ended.

    Call this after writes were stopped, so that the counts include the last of them.
    """
    with transaction.atomic():
        rows.lock_all_shards()


def count_backlog(region: str) -> BacklogCounts:
    """Count everything that this node has yet to send to a region.

    The log is counted before the changes that are set aside. A change moves in that direction, so
    one that moves in between is not missed.
    """
    is_running = len(_running_lanes(region)) >= clock_shards.shard_count()
    in_log, arriving = rule_backlog.backlog_by_rule(), _count_pending_to_members(region)
    set_aside, states = _count_set_aside(region) if selectors.has_open_deliveries() else ({}, set())
    return BacklogCounts(
        region=region,
        is_running=is_running,
        in_log=in_log,
        set_aside=set_aside,
        states=states,
        rates=_count_last_minute(),
        arriving=arriving,
        settings_problem=_describe_failed_settings(region) if states else "",
    )


def _describe_failed_settings(region: str) -> str:
    """Describe the changes of shared settings that will not arrive by themselves; "" for none."""
    failed = Delivery.objects.filter(
        Q(state=DeliveryState.PARKED) | Q(state=DeliveryState.RETRY, cause__in=LASTING_CAUSES),
        lane__destination_kind=DestinationKind.REGION,
        lane__destination=region,
        event__bucket=SHARED_SETTINGS,
    )
    first = failed.order_by("pk").values_list("event__key", "cause", "reason").first()
    if first is None:
        return ""
    name, cause, message = first
    why = message if cause == Cause.SEALED else failure_causes.explain(cause, message, it=region)
    return (
        f"Changes of users, keys or settings cannot be sent to {region}, such as {name}: "
        f"{why.rstrip('.')}. Under Events on {identity.load().node_id}, retry them once that is "
        "corrected, or skip the parked ones."
    )


@prepared_for_arguments
def _running_lanes(region: str) -> QuerySet[Lane, int]:
    is_enabled = Exists(ReplicationRegion.objects.filter(name=region, is_enabled=True))
    lanes = Lane.objects.filter(destination_kind=DestinationKind.REGION, destination=region)
    return lanes.filter(is_enabled, state=LaneState.RUNNING).values_list("pk", flat=True)


def _count_set_aside(region: str) -> tuple[dict[str, RuleBacklog], set[tuple[str, str]]]:
    """Return the retried and parked changes by bucket, and their pairs of bucket and state."""
    lanes = Lane.objects.filter(destination_kind=DestinationKind.REGION, destination=region)
    deliveries = Delivery.objects.filter(
        lane__in=lanes, state__in=[DeliveryState.RETRY, DeliveryState.PARKED]
    ).values_list("event__bucket")
    former = bucket_owners.incarnations_of_former_owners(name for (name,) in deliveries.distinct())
    deliveries = deliveries.exclude(event__bucket_incarnation__in=former)
    sums = Count("pk"), Sum("event__body_size_bytes"), Min("event__created_at")
    # Those that the lane has not passed yet were counted in the log.
    passed = deliveries.filter(event__position__lte=F("lane__cursor"))
    return (
        {bucket: RuleBacklog(*values) for bucket, *values in passed.annotate(*sums)},
        set(deliveries.values_list("event__bucket", "state").distinct()),
    )


def _count_last_minute() -> dict[str, int]:
    """Return how many object changes of this region the log got in the last minute, by bucket."""
    # Without an upper bound, SQLite reads the whole log.
    now, minute = clock.utcnow(), timedelta(minutes=1)
    recent = ReplicationEventRecord.objects.filter(
        created_at__range=(now - minute, now + minute), origin_region=settings.RS3GW_REGION
    )
    return dict(recent.exclude(key="").values_list("bucket").annotate(Count("pk")))


def _count_pending_to_members(region: str) -> Counter[str]:
    """Count, by bucket, the changes from `region` that another node here has not been sent yet."""
    counts: Counter[str] = Counter()
    for shard, cursor in _lowest_cursors(*(node.node_id for node in cluster.routable())):
        counts.update(dict(database.fetch_all(_ARRIVED_AFTER, (shard, cursor, region))))
    return counts


@prepared_for_arguments
def _lowest_cursors(*members: str) -> QuerySet[Lane, tuple[Any, ...]]:
    """Query, for each shard of the log, the lowest cursor among the lanes to these nodes."""
    lanes = Lane.objects.filter(destination_kind=DestinationKind.MEMBER, destination__in=members)
    return lanes.values_list("shard").annotate(Min("cursor"))
