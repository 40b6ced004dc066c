"""The status of rules: what waits for each, for how long, and what went wrong last."""

from collections.abc import Iterable
from dataclasses import dataclass, replace
from datetime import datetime
from typing import Any

from django.db.models import Count, Max, Min

from replication.log import unsent
from replication.models import (
    BucketReplicationConfig,
    Delivery,
    DeliveryState,
    DestinationKind,
    Lane,
)
from rs3gw.common import clock


@dataclass(frozen=True, slots=True, kw_only=True)
class RuleState:
    """The status of one rule on this node.

    Attributes:
        waiting: Changes that it has to send, without parked ones.
        lag_seconds: Age of the oldest of them; 0 when there is none.
        parked: Changes that need a person.
        problem: What went wrong last, "" when all is well.
    """

    waiting: int = 0
    lag_seconds: float = 0.0
    parked: int = 0
    problem: str = ""
    problem_at: datetime | None = None


def states(rules: Iterable[BucketReplicationConfig]) -> dict[int, RuleState]:
    """Return the status of each rule, by its id; `region` must be loaded."""
    rules = list(rules)
    behind = unsent.of_rules(rules[0].bucket if len(rules) == 1 else "")
    beside, failing = _beside(), _failing()
    now = clock.utcnow()
    found = {}
    for rule in rules:
        waits = behind[rule.name]
        place = (rule.region.name, rule.bucket)
        state = beside.get(place, (RuleState(), None))
        since = min(filter(None, (waits.since, state[1])), default=None)
        error, error_at = failing.get(rule.region.name, ("", None))
        base = state[0] if state[0].problem else RuleState(problem=error, problem_at=error_at)
        found[rule.pk] = replace(
            base,
            waiting=waits.changes + state[0].waiting - state[0].parked,
            parked=state[0].parked,
            lag_seconds=max(0.0, (now - since).total_seconds()) if since else 0.0,
        )
    return found


def _beside() -> dict[tuple[str, str], tuple[RuleState, datetime]]:
    """Return the open deliveries outside the lanes, by region and bucket, with the oldest date."""
    standing = Delivery.objects.filter(
        state__in=[DeliveryState.RETRY, DeliveryState.PARKED],
        lane__destination_kind=DestinationKind.REGION,
    )
    places = standing.values("lane__destination", "event__bucket", "state")
    groups: list[dict[str, Any]] = [
        dict(row)
        for row in places.annotate(
            count=Count("pk"), oldest=Min("event__created_at"), last=Max("pk")
        )
    ]
    last = Delivery.objects.filter(pk__in=[group["last"] for group in groups])
    reasons = {row.pk: (row.reason, row.created_at) for row in last}
    found: dict[tuple[str, str], tuple[RuleState, datetime]] = {}
    # Show changes that need a person before those that are tried again.
    for group in sorted(groups, key=lambda group: group["state"] != DeliveryState.PARKED):
        place = (group["lane__destination"], group["event__bucket"])
        state, oldest = found.get(place, (RuleState(), group["oldest"]))
        reason, noted_at = reasons.get(group["last"], ("", None))
        state = replace(
            state,
            waiting=state.waiting + group["count"],
            parked=state.parked + group["count"] * (group["state"] == DeliveryState.PARKED),
            problem=state.problem or reason,
            problem_at=state.problem_at or noted_at,
        )
        found[place] = state, min(oldest, group["oldest"])
    return found


def _failing() -> dict[str, tuple[str, datetime | None]]:
    """Return the last error of each region whose lanes fail now."""
    lanes = Lane.objects.filter(destination_kind=DestinationKind.REGION, attempts__gt=0)
    found = lanes.exclude(last_error="").order_by("last_error_at", "pk")
    return {lane.destination: (lane.last_error, lane.last_error_at) for lane in found}
