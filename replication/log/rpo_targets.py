"""RPO targets: finds rules for which a change has waited too long."""

from collections.abc import Collection
from dataclasses import dataclass
from datetime import datetime

from django.db.models import Min

from replication.log import unsent
from replication.log.unsent import Unsent
from replication.models import (
    BucketReplicationConfig,
    Delivery,
    DeliveryState,
    DestinationKind,
)

OPEN_STATES = (DeliveryState.RETRY, DeliveryState.PARKED)


@dataclass(frozen=True, slots=True)
class MissedTarget:
    """A rule for which a change has waited too long on this node."""

    rule: str
    target_seconds: int
    waiting_seconds: float


def missed() -> list[MissedTarget]:
    """Return the rules that miss their target now, the worst first."""
    wanted = BucketReplicationConfig.objects.filter(is_enabled=True, rpo_seconds__gt=0)
    rules = list(wanted.values_list("name", "bucket", "region__name", "rpo_seconds"))
    if not rules:
        return []
    behind, beside = unsent.of_rules(), _beside({bucket for _, bucket, _, _ in rules})
    late = [
        MissedTarget(
            name, target, (behind[name] + Unsent(since=beside.get((region, bucket)))).seconds
        )
        for name, bucket, region, target in rules
    ]
    found = [rule for rule in late if rule.waiting_seconds > rule.target_seconds]
    return sorted(found, key=lambda rule: rule.target_seconds - rule.waiting_seconds)


def _beside(buckets: Collection[str]) -> dict[tuple[str, str], datetime]:
    """Return the date of the oldest retry or parked event, by region and bucket."""
    found = Delivery.objects.filter(
        state__in=OPEN_STATES,
        lane__destination_kind=DestinationKind.REGION,
        event__bucket__in=buckets,
    )
    oldest = found.values("lane__destination", "event__bucket").annotate(
        first=Min("event__created_at")
    )
    return {
        (region, bucket): first
        for region, bucket, first in oldest.values_list(
            "lane__destination", "event__bucket", "first"
        )
    }


def strictest() -> dict[str, int]:
    """Return the strictest target of the rules to each region, in seconds."""
    wanted = BucketReplicationConfig.objects.filter(is_enabled=True, rpo_seconds__gt=0)
    found = wanted.values("region__name").annotate(least=Min("rpo_seconds"))
    return dict(found.values_list("region__name", "least"))
