"""The status of rules: each one's backlog, lag and last error."""

from collections import defaultdict
from collections.abc import Iterable
from dataclasses import dataclass, replace
from datetime import datetime

from django.db.models import Count, Max, Min

from replication.core.failure_causes import PER_BUCKET_CAUSES
from replication.log import bucket_owners
from replication.log.core.owner_periods import BucketStatus, ownership_status
from replication.log.status import rule_backlog
from replication.models import (
    BucketReplicationConfig,
    Delivery,
    DeliveryState,
    DestinationKind,
    Lane,
    RefusedBucket,
)
from replication.regions.refusals.core import describe_refusal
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


@dataclass(frozen=True, slots=True)
class _FailedChanges:
    """The retried or the parked changes of one incarnation, with the last error among them."""

    incarnation: str
    is_parked: bool
    count: int
    oldest: datetime
    cause: str
    reason: str
    noted_at: datetime | None


def states_by_rule_id(rules: Iterable[BucketReplicationConfig]) -> dict[int, RuleState]:
    """Return the status of each rule, by its id; `region` must be loaded."""
    rules = list(rules)
    in_log = rule_backlog.backlog_by_rule(rules[0].bucket if len(rules) == 1 else "")
    deliveries, failing = _open_deliveries(), _failing_lanes()
    refused_buckets = {(row.region, row.bucket): row for row in RefusedBucket.objects.all()}
    owners = bucket_owners.current_owners(rule.bucket for rule in rules)
    now = clock.utcnow()
    by_id = {}
    for rule in rules:
        route = rule.region.name, rule.bucket
        status = ownership_status(rule.owner, owners.get(rule.bucket))
        state, oldest = _summarise_failures(rule, deliveries.get(route, []))
        if oldest is not None and rule.revision == 1:
            oldest = max(oldest, clock.from_ms(rule.selects_since_ms))
        if status is not BucketStatus.OTHER_OWNER and (refused := refused_buckets.get(route)):
            state = replace(state, problem=refused.reason, refusal=refused.reason)
            oldest = min(oldest or refused.since, refused.since)
        if not state.problem:
            error, error_at = failing.get(rule.region.name, ("", None))
            state = replace(state, problem=error, problem_at=error_at)
        since = min(filter(None, (in_log[rule.name].since, oldest)), default=now)
        by_id[rule.pk] = replace(
            state,
            bucket_status=status,
            waiting=state.waiting + in_log[rule.name].changes,
            lag_seconds=max(0.0, (now - since).total_seconds()),
        )
    return by_id


def _open_deliveries() -> dict[tuple[str, str], list[_FailedChanges]]:
    """Return retried and parked changes by region and bucket."""
    deliveries = Delivery.objects.filter(
        state__in=[DeliveryState.RETRY, DeliveryState.PARKED],
        lane__destination_kind=DestinationKind.REGION,
    )
    grouped = deliveries.values_list(
        "lane__destination", "event__bucket", "event__bucket_incarnation", "state"
    )
    groups = list(grouped.annotate(Count("pk"), Min("event__created_at"), Max("pk")))
    newest = Delivery.objects.filter(pk__in=[last_id for *_, last_id in groups])
    reasons = {row.pk: (row.cause, row.reason, row.created_at) for row in newest}
    # The problem of a parked change matters more than that of a retried one.
    groups.sort(key=lambda group: (group[3] != DeliveryState.PARKED, -group[-1]))
    failed = defaultdict(list)
    for region, bucket, incarnation, state, count, oldest, last_id in groups:
        error = reasons.get(last_id, ("", "", None))
        failed[region, bucket].append(
            _FailedChanges(incarnation, state == DeliveryState.PARKED, count, oldest, *error)
        )
    return failed


def _summarise_failures(
    rule: BucketReplicationConfig, failed: list[_FailedChanges]
) -> tuple[RuleState, datetime | None]:
    """Sum up the failed changes of a rule's owner, with the date of the oldest."""
    others = bucket_owners.incarnations_of_other_owners(rule.bucket, rule.owner) if failed else []
    own = [one for one in failed if one.incarnation not in others]
    if not own:
        return RuleState(), None
    first = own[0]
    is_refused = first.is_parked and first.cause in PER_BUCKET_CAUSES
    state = RuleState(
        waiting=sum(one.count for one in own if not one.is_parked),
        parked=sum(one.count for one in own if one.is_parked),
        problem=first.reason or own[-1].reason,
        problem_at=first.noted_at or own[-1].noted_at,
        refusal=describe_refusal(first.cause, first.reason, region=rule.region.name)
        if is_refused
        else "",
    )
    return state, min(one.oldest for one in own)


def _failing_lanes() -> dict[str, tuple[str, datetime | None]]:
    """Return the last error of each region whose lanes fail now."""
    lanes = Lane.objects.filter(destination_kind=DestinationKind.REGION, attempts__gt=0)
    lanes = lanes.exclude(last_error="").order_by("last_error_at", "pk")
    return {lane.destination: (lane.last_error, lane.last_error_at) for lane in lanes}
