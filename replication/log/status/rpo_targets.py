"""RPO targets: finds rules for which a change has waited too long."""

from collections.abc import Collection
from dataclasses import dataclass
from datetime import datetime

from django.db.models import Min, QuerySet

from replication.log import bucket_owners
from replication.log.status import rule_backlog
from replication.log.status.rule_backlog import RuleBacklog
from replication.models import (
    BucketReplicationConfig,
    Delivery,
    DeliveryState,
    DestinationKind,
    RefusedBucket,
)
from rs3gw.common.prepared_query import prepared_for_arguments


@dataclass(frozen=True, slots=True)
class MissedTarget:
    """A rule for which a change has waited too long on this node."""

    rule: str
    target_seconds: int
    waiting_seconds: float


def missed_targets() -> list[MissedTarget]:
    """Return the rules that miss their target now, the worst first."""
    rules = _rules_with_targets()
    if not rules:
        return []
    in_log, failed_at = (
        rule_backlog.backlog_by_rule(),
        _oldest_failed({bucket for _, bucket, _, _ in rules}),
    )
    late = []
    for name, bucket, region, target in rules:
        waiting = in_log[name] + RuleBacklog(since=failed_at.get((region, bucket)))
        if (seconds := waiting.seconds) > target:
            late.append(MissedTarget(name, target, seconds))
    return sorted(late, key=lambda rule: rule.target_seconds - rule.waiting_seconds)


@prepared_for_arguments
def _rules_with_targets() -> QuerySet[BucketReplicationConfig, tuple[str, str, str, int]]:
    wanted = BucketReplicationConfig.in_effect.filter(is_enabled=True, rpo_seconds__gt=0)
    return wanted.values_list("name", "bucket", "region__name", "rpo_seconds")


def _oldest_failed(buckets: Collection[str]) -> dict[tuple[str, str], datetime]:
    """Return the date of the oldest retry or parked event, by region and bucket."""
    failed = Delivery.objects.filter(
        state__in=(DeliveryState.RETRY, DeliveryState.PARKED),
        lane__destination_kind=DestinationKind.REGION,
        event__bucket__in=buckets,
    ).exclude(event__bucket_incarnation__in=bucket_owners.incarnations_of_former_owners(buckets))
    groups = failed.values_list("lane__destination", "event__bucket")
    oldest = groups.annotate(Min("event__created_at"))
    dates = {(region, bucket): first for region, bucket, first in oldest}
    # The oldest changes of a refused bucket may have left the log.
    for row in RefusedBucket.objects.filter(bucket__in=buckets):
        dates[row.region, row.bucket] = min(
            row.since, dates.get((row.region, row.bucket), row.since)
        )
    return dates


def strictest_by_region() -> dict[str, int]:
    """Return the strictest target of the rules to each region, in seconds."""
    return dict(_least_targets())


@prepared_for_arguments
def _least_targets() -> QuerySet[BucketReplicationConfig, tuple[str, int]]:
    wanted = BucketReplicationConfig.in_effect.filter(is_enabled=True, rpo_seconds__gt=0)
    by_region = wanted.values("region__name").annotate(least=Min("rpo_seconds"))
    return by_region.values_list("region__name", "least")
