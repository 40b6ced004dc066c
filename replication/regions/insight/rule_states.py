"""The status of rules: what waits for each, for how long, and what went wrong last."""

from collections.abc import Iterable
from dataclasses import dataclass, replace
from datetime import datetime

from django.db.models import Count, Max, Min

from replication.core.failures import OF_ONE_BUCKET
from replication.log import bucket_owners, rule_backlog
from replication.log.core.bucket_owners import BucketStatus, status_of
from replication.models import (
    BucketReplicationConfig,
    Delivery,
    DeliveryState,
    DestinationKind,
    Lane,
    RefusedBucket,
)
from replication.regions.core.refusals import describe
from rs3gw.common import clock


@dataclass(frozen=True, slots=True, kw_only=True)
class RuleState:
    """The status of one rule on this node.

    Attributes:
        waiting: Changes to send, without parked ones.
        lag_seconds: Age of the oldest change; 0 if there is none.
        problem: The last error; "" if there is none.
        refusal: Why a paired region refuses its changes, and what to do; "" if it does not.
    """

    waiting: int = 0
    lag_seconds: float = 0.0
    parked: int = 0
    problem: str = ""
    problem_at: datetime | None = None
    refusal: str = ""
    bucket_status: BucketStatus = BucketStatus.PRESENT


def states(rules: Iterable[BucketReplicationConfig]) -> dict[int, RuleState]:
    """Return the status of each rule, by its id; `region` must be loaded."""
    rules = list(rules)
    in_log = rule_backlog.of_rules(rules[0].bucket if len(rules) == 1 else "")
    deliveries, failing = _open_deliveries(), _failing_lanes()
    refused_buckets = {(row.region, row.bucket): row for row in RefusedBucket.objects.all()}
    owners = bucket_owners.present_owners(rule.bucket for rule in rules)
    now = clock.utcnow()
    by_id = {}
    for rule in rules:
        state, oldest = deliveries.get((rule.region.name, rule.bucket), (RuleState(), None))
        if refused := refused_buckets.get((rule.region.name, rule.bucket)):
            state = replace(state, problem=refused.reason, refusal=refused.reason)
            oldest = min(oldest or refused.since, refused.since)
        if not state.problem:
            error, error_at = failing.get(rule.region.name, ("", None))
            state = replace(state, problem=error, problem_at=error_at)
        since = min(filter(None, (in_log[rule.name].since, oldest)), default=now)
        by_id[rule.pk] = replace(
            state,
            bucket_status=status_of(rule.owner, owners.get(rule.bucket)),
            waiting=state.waiting + in_log[rule.name].changes,
            lag_seconds=max(0.0, (now - since).total_seconds()),
        )
    return by_id


def _open_deliveries() -> dict[tuple[str, str], tuple[RuleState, datetime]]:
    """Sum up retried and parked changes by region and bucket, with the date of the oldest."""
    deliveries = Delivery.objects.filter(
        state__in=[DeliveryState.RETRY, DeliveryState.PARKED],
        lane__destination_kind=DestinationKind.REGION,
    )
    grouped = deliveries.values_list("lane__destination", "event__bucket", "state")
    groups = list(grouped.annotate(Count("pk"), Min("event__created_at"), Max("pk")))
    newest = Delivery.objects.filter(pk__in=[last_id for *_, last_id in groups])
    reasons = {row.pk: (row.cause, row.reason, row.created_at) for row in newest}
    # The problem of a parked change matters more than that of a retried one.
    groups.sort(key=lambda group: group[2] != DeliveryState.PARKED)
    sums: dict[tuple[str, str], tuple[RuleState, datetime]] = {}
    for region, bucket, delivery_state, count, created_at, last_id in groups:
        state, oldest = sums.get((region, bucket), (RuleState(), created_at))
        cause, reason, noted_at = reasons.get(last_id, ("", "", None))
        if delivery_state == DeliveryState.PARKED:
            refusal = describe(cause, reason, region=region) if cause in OF_ONE_BUCKET else ""
            state = replace(state, parked=count, refusal=refusal)
        else:
            state = replace(state, waiting=count)
        state = replace(
            state, problem=state.problem or reason, problem_at=state.problem_at or noted_at
        )
        sums[region, bucket] = state, min(oldest, created_at)
    return sums


def _failing_lanes() -> dict[str, tuple[str, datetime | None]]:
    """Return the last error of each region whose lanes fail now."""
    lanes = Lane.objects.filter(destination_kind=DestinationKind.REGION, attempts__gt=0)
    lanes = lanes.exclude(last_error="").order_by("last_error_at", "pk")
    return {lane.destination: (lane.last_error, lane.last_error_at) for lane in lanes}
