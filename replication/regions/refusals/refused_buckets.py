"""The buckets of this region that a paired region refuses as a whole, known to all nodes.

While a bucket is refused, no large body is sent for it and copy jobs skip it.
`replication.regions.copying.resending` begins and ends that.
"""

from collections.abc import Mapping
from datetime import datetime
from typing import TypedDict

from replication.core.rules import Rule
from replication.log import bucket_owners, registers
from replication.log.writes.register_writes import write_register
from replication.models import RefusedBucket
from replication.regions.refusals.core import sanitize_text
from rs3gw.common import cache, clock

SCOPE = "refused-bucket"


class RefusedValue(TypedDict):
    destination_bucket: str
    reason: str
    since_ms: int


def refusal_for_rule(rule: Rule) -> RefusedBucket | None:
    """Return why a rule's destination refuses its bucket, None if it does not; cached."""
    refused = _refusals_by_bucket(rule.region).get(rule.bucket)
    return refused if refused and refused.destination_bucket == rule.target_bucket else None


def record_refusal(rule: Rule, reason: str, *, since: datetime) -> None:
    """Record that a rule's destination refuses writes from `since` on, and why."""
    reason = sanitize_text(reason)
    if known := RefusedBucket.objects.filter(region=rule.region, bucket=rule.bucket).first():
        is_same = (known.destination_bucket, known.reason) == (rule.target_bucket, reason)
        if is_same and known.since <= since:
            return
        since = min(since, known.since)
    value: RefusedValue = {
        "destination_bucket": rule.target_bucket,
        "reason": reason,
        "since_ms": int(since.timestamp() * 1000) - 1,
    }
    write_register(REFUSED_BUCKETS, f"{rule.region}/{rule.bucket}", value)


def clear_refusal(region: str, bucket: str) -> None:
    """Record that a region no longer refuses a bucket."""
    if RefusedBucket.objects.filter(region=region, bucket=bucket).exists():
        write_register(REFUSED_BUCKETS, f"{region}/{bucket}", None)


def clear_for_former_owner(region: str, bucket: str) -> None:
    """Clear a refusal that was recorded before the bucket's name passed to another account."""
    name = f"{region}/{bucket}"
    # Stored beside a member from before 1901a5e7: no register. The region's next answer decides.
    if REFUSED_BUCKETS.read(name) and bucket_owners.is_register_for_former_owner(
        SCOPE, name, bucket
    ):
        clear_refusal(region, bucket)


@cache.cached
def _refusals_by_bucket(region: str) -> Mapping[str, RefusedBucket]:
    return {row.bucket: row for row in RefusedBucket.objects.filter(region=region)}


def _apply(name: str, value: RefusedValue | None) -> None:
    region, _, bucket = name.partition("/")
    if value is None:
        RefusedBucket.objects.filter(region=region, bucket=bucket).delete()
    else:
        fields = {
            "destination_bucket": value["destination_bucket"],
            "reason": value["reason"],
            "since": clock.from_ms(value["since_ms"]),
        }
        RefusedBucket.objects.update_or_create(region=region, bucket=bucket, defaults=fields)
    cache.invalidate()


REFUSED_BUCKETS = registers.Kind(SCOPE, RefusedValue, apply=_apply)
