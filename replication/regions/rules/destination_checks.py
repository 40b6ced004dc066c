"""Checks the destination buckets of rules with paired regions, before anything is sent."""

from cluster.rpc import recent_failures
from replication.core.rules import Rule
from replication.models import BucketReplicationConfig, RegionKind, ReplicationRegion
from replication.regions.agreed import pairing_keys
from replication.regions.core.region_checks import Check, Verdict
from replication.regions.core.shares import Share
from replication.regions.gate import permission_queries
from replication.regions.region_endpoints import PERMISSION
from replication.regions.transforms.core.event_rewriting import body_steps
from rs3gw.common import clock
from rs3gw.common.crypto import named_keys
from rs3gw.storage.selectors import find_bucket

BUCKETS_MAX = 200
SECONDS_MAX = 20.0
# The preview repeats during typing, and must not wait for an unreachable region each time.
FAILURE_BACKOFF_SECONDS = 30.0


def destination_warnings(rule: Rule) -> list[str]:
    """Return warnings about a rule's destination; none if it is unreachable."""
    peer = f"region {rule.region}"
    if recent_failures.is_failing(peer, within_seconds=FAILURE_BACKOFF_SECONDS):
        return []
    started = clock.monotonic()
    check = _check_destination(rule)
    if clock.monotonic() - started >= PERMISSION.timeout_seconds:
        recent_failures.record_failure(peer)
    return [] if check is None else [f"{check.meaning} {check.advice}".strip()]


def key_warnings(rule: Rule) -> list[str]:
    """Say what a rule does to objects under a named key, unless it just moves their ciphertext."""
    if rule.is_mirror or rule.filter.skips_sse_kms or not (rule.replica_key or named_keys.exist()):
        return []
    needs_key = (
        f"The rule to {rule.region} needs the key of each object with SSE-KMS, and waits while "
        "that key cannot be used."
    )
    stays = "Its copies stay readable after the key is revoked here."
    if ReplicationRegion.objects.filter(name=rule.region, kind=RegionKind.S3).exists():
        return [f"{needs_key} It sends them decrypted. {stays}"]
    if rule.replica_key:
        return [f"{needs_key} {stays}"]
    if Share.USERS not in pairing_keys.agreed_shares(rule.region):
        return [
            f"{rule.region} refuses objects with SSE-KMS, because it lacks their keys. Let the "
            "regions share users, or let the rule name a key of the destination."
        ]
    return [f"{needs_key} Its transforms read their bytes."] if body_steps(rule) else []


def check_region_buckets(region: str) -> list[Check]:
    """Return a check for each bucket that a region refuses, or whose settings it ignores."""
    rows = BucketReplicationConfig.in_effect.filter(region__name=region, is_enabled=True)
    rules = {row.bucket: row.to_rule() for row in rows.select_related("region")}
    deadline = clock.monotonic() + SECONDS_MAX
    asked = (rules[name] for name in sorted(rules)[:BUCKETS_MAX] if clock.monotonic() < deadline)
    return list(filter(None, map(_check_destination, asked)))


def _check_destination(rule: Rule) -> Check | None:
    bucket, there = find_bucket(rule.bucket), rule.target_bucket
    answer = bucket and permission_queries.request_permission(
        rule.region, bucket=bucket, destination_bucket=there
    )
    if not answer or (answer.is_allowed and answer.takes_access_settings):
        return None
    title = f"Bucket {there}"
    if not answer.is_allowed:
        return Check(
            name="bucket",
            title=title,
            verdict=Verdict.WARNING,
            found=f"it refuses the changes of {rule.bucket}",
            meaning=f"No object of {rule.bucket} can arrive.",
            advice=answer.reason,
        )
    return Check(
        name="bucket",
        title=title,
        verdict=Verdict.OK,
        found=f"it accepts the objects of {rule.bucket}",
        meaning=(
            f"{there} in {rule.region} is not a copy of {rule.bucket}, so it keeps its own policy, "
            "access lists, public access block and Object Lock configuration."
        ),
    )
