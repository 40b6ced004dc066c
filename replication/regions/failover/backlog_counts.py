"""Counts, for all buckets at once, the changes that this node has yet to send to a region."""

from collections import Counter
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from datetime import timedelta

from django.conf import settings
from django.db import transaction
from django.db.models import Count, F, Min, Q, Sum

from cluster import selectors as cluster
from replication.log import bucket_owners
from replication.log.status import rule_backlog
from replication.log.status.rule_backlog import RuleBacklog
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
from rs3gw.common import clock
from rs3gw.storage import clock_shards, rows


@dataclass(frozen=True, slots=True, kw_only=True)
class BacklogCounts:
    """The counts of one node; all but `in_log`, which is by rule, are by bucket name."""

    region: str
    is_running: bool
    in_log: Mapping[str, RuleBacklog]
    set_aside: Mapping[str, RuleBacklog]
    states: set[tuple[str, str]]
    rates: Mapping[str, int]
    arriving: Counter[str]

    def report(self, bucket: str, rule_names: Iterable[str]) -> BucketReport:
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


def wait_for_open_writes() -> None:
    """Return when the transactions that began before a write hold have ended."""
    with transaction.atomic():
        for shard in range(clock_shards.shard_count()):
            rows.observe_clock(shard, 0)


def count_backlog(region: str) -> BacklogCounts:
    """Count in the order in which a write moves: the log, then changes that a lane set aside."""
    lanes = Lane.objects.filter(destination_kind=DestinationKind.REGION, destination=region)
    is_running = lanes.filter(state=LaneState.RUNNING).count() >= clock_shards.shard_count()
    is_enabled = ReplicationRegion.objects.filter(name=region, is_enabled=True).exists()
    in_log, arriving = rule_backlog.backlog_by_rule(), _count_pending_to_members(region)
    deliveries = Delivery.objects.filter(
        lane__in=lanes, state__in=[DeliveryState.RETRY, DeliveryState.PARKED]
    ).values_list("event__bucket")
    former = bucket_owners.incarnations_of_former_owners(name for (name,) in deliveries.distinct())
    deliveries = deliveries.exclude(event__bucket_incarnation__in=former)
    sums = Count("pk"), Sum("event__body_size_bytes"), Min("event__created_at")
    # Those that the lane has not passed yet were counted in the log.
    passed = deliveries.filter(event__position__lte=F("lane__cursor"))
    # Without an upper bound, SQLite reads the whole log.
    now, minute = clock.utcnow(), timedelta(minutes=1)
    recent = ReplicationEventRecord.objects.filter(
        created_at__range=(now - minute, now + minute), origin_region=settings.RS3GW_REGION
    )
    return BacklogCounts(
        region=region,
        is_running=is_running and is_enabled,
        in_log=in_log,
        set_aside={bucket: RuleBacklog(*values) for bucket, *values in passed.annotate(*sums)},
        states=set(deliveries.values_list("event__bucket", "state").distinct()),
        rates=dict(recent.exclude(key="").values_list("bucket").annotate(Count("pk"))),
        arriving=arriving,
    )


def _count_pending_to_members(region: str) -> Counter[str]:
    running = [node.node_id for node in cluster.routable()]
    behind = Q(pk__in=[])
    lanes = Lane.objects.filter(destination_kind=DestinationKind.MEMBER, destination__in=running)
    for shard, cursor in lanes.values_list("shard").annotate(Min("cursor")):
        behind |= Q(shard=shard, position__gt=cursor)
    events = ReplicationEventRecord.objects.filter(behind, origin_region=region)
    return Counter(dict(events.values_list("bucket").annotate(Count("pk"))))
