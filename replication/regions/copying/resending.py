"""Rechecks the buckets that paired regions refuse, and resends them when the refusal ends.

A region is polled only while it refuses something. A refused change stays in the log no longer than
a delivered one, because the tombstones of all buckets wait for the log. When the refusal ends, a
copy job sends the changes that have left the log.
"""

import logging
from datetime import timedelta

from django.conf import settings
from django.db.models import Max, Min, QuerySet

from replication.core.failure_causes import PER_BUCKET_CAUSES, Cause
from replication.core.job_state import JobSpec
from replication.core.rules import Rule
from replication.jobs import controls
from replication.log import bucket_owners
from replication.log.sending import drain, operator_actions
from replication.log.status import member_progress, selectors
from replication.models import CopyKind, Delivery, DeliveryState, DestinationKind, RefusedBucket
from replication.regions.agreed import receipts
from replication.regions.gate import permission_queries
from replication.regions.refusals import refused_buckets
from replication.regions.refusals.core import (
    NO_LONGER_REFUSED,
    ResendBackoff,
    describe_refusal,
)
from rs3gw.common import clock, process_state
from rs3gw.common.errors import Rs3gwError
from rs3gw.common.prepared_query import prepared, prepared_exists
from rs3gw.storage.selectors import find_bucket

logger = logging.getLogger(__name__)
RECHECK_INTERVAL_SECONDS = 10.0
ROUND_SECONDS_MAX = 20.0
# For each refused bucket. Status and lag of all buckets are read from the table of these rows.
PARKED_MAX = 10_000
EXPIRED_REASON = "It was refused for as long as the log keeps a change. A copy job makes up for it."
_checked_at: dict[tuple[str, str], float] = process_state.resettable({})
_resends = process_state.resettable(ResendBackoff())
_refused_buckets = prepared(RefusedBucket.objects.values_list("region", "bucket"))


def recheck_refused_buckets() -> bool:
    """Recheck the refused buckets that are due; return whether anything is refused."""
    has_parked = _has_refused_changes()
    refused = set(_refused_buckets())
    if not (has_parked or refused) or not member_progress.is_active_member():
        _checked_at.clear()
        return has_parked or bool(refused)
    parked = _parked_deliveries(Cause.NOT_ALLOWED).values_list("lane__destination", "event__bucket")
    refused.update(parked.distinct())
    for ended in _checked_at.keys() - refused:
        del _checked_at[ended]
    deadline = clock.monotonic() + ROUND_SECONDS_MAX
    for key in sorted(refused, key=lambda key: _checked_at.get(key, float("-inf"))):
        now = clock.monotonic()
        if now > deadline or now - _checked_at.get(key, float("-inf")) < RECHECK_INTERVAL_SECONDS:
            break
        _checked_at[key] = now
        try:
            _recheck_bucket(*key)
        except Rs3gwError as error:
            logger.warning("could not check whether %s still refuses %s: %s", *key, error.message)
    _skip_changes_without_rule()
    _skip_expired_changes()
    return True


def bucket_refusal_reason(rule: Rule, *, refused_with: str = "") -> str:
    """Return why a rule's destination refuses its bucket as a whole, "" if it does not.

    The destination is asked only if it is known to refuse the bucket, or has just refused a change
    with the message `refused_with`.
    """
    known = refused_buckets.refusal_for_rule(rule)
    if known is None and not refused_with:
        return ""
    reason = _fetch_refusal_reason(rule)
    if reason is None:
        reason = known.reason if known else _describe_refusal(rule, refused_with)
    if reason:
        refused_buckets.record_refusal(rule, reason, since=clock.utcnow())
    return reason


def _recheck_bucket(region: str, bucket: str) -> None:
    parked = _parked_deliveries(Cause.NOT_ALLOWED).filter(
        lane__destination=region, event__bucket=bucket
    )
    rules = [rule for rule in selectors.bucket_rules(bucket) if rule.region == region]
    enabled = [rule for rule in rules if rule.is_enabled]
    if not enabled or find_bucket(bucket) is None:
        operator_actions.skip_all(parked, reason=drain.NO_LONGER_SELECTED)
        refused_buckets.clear_refusal(region, bucket)
        return
    if former := bucket_owners.incarnations_of_former_owners([bucket]):
        # As for any deleted bucket: the region cannot be asked about it any more.
        of_former = parked.filter(event__bucket_incarnation__in=former)
        operator_actions.skip_all(of_former, reason=drain.NO_LONGER_SELECTED)
        refused_buckets.clear_for_former_owner(region, bucket)
    reason = _fetch_refusal_reason(enabled[0])
    if reason == "":
        # A lane would drop the changes of a paused rule; they are sent when it is resumed.
        if not any(rule.is_paused for rule in enabled):
            _resend_bucket(enabled, parked)
        return
    if reason:
        _resends.forget((region, bucket))
    found = parked.aggregate(since=Min("event__created_at"), message=Max("reason"))
    known = refused_buckets.refusal_for_rule(enabled[0])
    if reason is None and known is None and found["since"] is None:
        # The rule has a new destination, which does not answer.
        return
    reason = reason or (known.reason if known else _describe_refusal(enabled[0], found["message"]))
    refused_buckets.record_refusal(enabled[0], reason, since=found["since"] or clock.utcnow())
    for newest_dropped in parked.order_by("-pk")[PARKED_MAX : PARKED_MAX + 1]:
        operator_actions.drop_all(parked.filter(pk__lte=newest_dropped.pk))


def _describe_refusal(rule: Rule, message: str) -> str:
    return describe_refusal(Cause.NOT_ALLOWED, message, region=rule.region)


def _fetch_refusal_reason(rule: Rule) -> str | None:
    """Return why the destination refuses a rule's bucket; "" if it does not, None if unknown."""
    bucket = find_bucket(rule.bucket)
    if bucket is None:
        return None
    answer = permission_queries.request_permission(
        rule.region, bucket=bucket, destination_bucket=rule.target_bucket
    )
    if answer is None:
        return None
    return "" if answer.is_allowed else f"{answer.reason} The changes are then sent automatically."


def _resend_bucket(rules: list[Rule], parked: QuerySet[Delivery]) -> None:
    region, bucket = rules[0].region, rules[0].bucket
    was_refused = RefusedBucket.objects.filter(region=region, bucket=bucket).exists()
    # A region may allow the bucket and still refuse some changes, as its policy says.
    number = _resends.take((region, bucket), clock.monotonic())
    if was_refused or number == 1:
        # Refused changes may have left the log, so only the job can say that they arrived.
        receipts.void(rule.name for rule in rules)
        for rule in rules:
            order = JobSpec(kind=CopyKind.BACKFILL, region=region, bucket=bucket, rule=rule.name)
            controls.start(order, f"{region} {NO_LONGER_REFUSED}", restart=True)
        refused_buckets.clear_refusal(region, bucket)
    if was_refused or number:
        operator_actions.retry_all(parked)


def _skip_changes_without_rule() -> None:
    """Skip the changes refused by a lock if no rule would send them any more."""
    locked = _parked_deliveries(Cause.LOCKED)
    for region, bucket in list(locked.values_list("lane__destination", "event__bucket").distinct()):
        if not any(rule.region == region for rule in selectors.bucket_rules(bucket)):
            rows = locked.filter(lane__destination=region, event__bucket=bucket)
            operator_actions.skip_all(rows, reason=drain.NO_LONGER_SELECTED)


def _skip_expired_changes() -> None:
    kept_from = clock.utcnow() - timedelta(seconds=settings.RS3GW_EVENT_RETENTION_SECONDS)
    old = _parked_deliveries(*PER_BUCKET_CAUSES).filter(event__created_at__lt=kept_from)
    # A bucket must be rechecked at least once, or no job would follow.
    for region, bucket, cause in list(
        old.values_list("lane__destination", "event__bucket", "cause").distinct()
    ):
        if cause == Cause.LOCKED or (region, bucket) in _checked_at:
            rows = old.filter(lane__destination=region, event__bucket=bucket, cause=cause)
            count = operator_actions.skip_all(rows, reason=EXPIRED_REASON)
            logger.warning("%s refused changes of %s to %s leave the log", count, bucket, region)


def _parked_deliveries(*causes: Cause) -> QuerySet[Delivery]:
    return Delivery.objects.filter(
        state=DeliveryState.PARKED, cause__in=causes, lane__destination_kind=DestinationKind.REGION
    )


_has_refused_changes = prepared_exists(_parked_deliveries(*PER_BUCKET_CAUSES))
