"""Whether the sender of PutBucketReplication may use the destinations that its document names.

A rule writes to its destination in the name of the bucket's owner. So the owner needs a grant and
the destination's consent, and the caller's own policies must allow those writes.
"""

from collections.abc import Sequence
from dataclasses import dataclass

from replication.core.rules import Rule
from replication.models import RegionKind, ReplicationRegion
from replication.regions.gate import permission_queries
from replication.regions.grants import endpoint_buckets, services
from replication.regions.grants.core import ROOT
from rs3gw.s3 import authorization
from rs3gw.s3.core.errors import S3Error
from rs3gw.s3.core.policies.key_ranges import (
    KeyRange,
    allows_all_keys,
    denies_any_key,
    with_bucket_denials,
)
from rs3gw.s3.replication_rules.core.rights import READS, destination_key_range, needed_actions
from rs3gw.s3.replication_rules.core.rule_changes import Destinations
from rs3gw.s3.request import S3Request


@dataclass(frozen=True, slots=True)
class Consent:
    """The unreachable regions, and the rules that claim their destination bucket."""

    unasked: list[str]
    claiming: list[Rule]


def allowed_destinations(request: S3Request) -> Destinations:
    """Return the regions that the caller may name."""
    owner = request.bucket.owner
    if request.caller.owner != owner:
        return Destinations(
            regions=(),
            refusal="Only the account that owns this bucket can add or change its replication "
            "rules. Other accounts can turn them off or delete them.",
        )
    regions = services.usable_regions(owner)
    if owner == ROOT:
        return Destinations(regions=regions)
    # An unknown region gets the same error, so an account learns nothing about other regions.
    return Destinations(
        regions=regions,
        refusal=f"Ask an administrator to grant the account {owner} the destination's region. "
        f"Granted so far: {', '.join(regions) or 'none'}.",
    )


def check_caller(request: S3Request, rules: Sequence[Rule]) -> None:
    """Refuse rules that would do what the policies of a user, session or key do not allow."""
    rights = request.caller.rights
    if rights is None:
        return
    context = authorization.condition_context(request)
    at_source = with_bucket_denials(rights, request.settings.policy)
    for rule in rules:
        read, written = (
            KeyRange(rule.bucket, rule.filter.fixed_prefix()),
            destination_key_range(rule),
        )
        if denies_any_key(at_source, READS, read, context):
            message = f"A policy denies this key to read objects in {read}, so it cannot copy them."
            raise S3Error("AccessDenied", message)
        for actions in needed_actions(rule):
            if not allows_all_keys(rights, actions, written, context):
                raise S3Error(
                    "AccessDenied",
                    f"This key needs {' or '.join(actions)} on {written}, the destination of the "
                    "rule. Allow one of them in its policies, and deny neither.",
                )


def check_destination_consent(request: S3Request, rules: Sequence[Rule]) -> Consent:
    """Refuse rules whose destination bucket is closed to the owner of the source bucket."""
    consent, bucket = Consent([], []), request.bucket
    # All rules to a region have the same destination bucket.
    by_region = {rule.region: rule for rule in rules}
    for region in ReplicationRegion.objects.filter(name__in=by_region):
        rule = by_region[region.name]
        if region.kind == RegionKind.S3:
            if endpoint_buckets.check_bucket_access(bucket.owner, region, rule.target_bucket):
                consent.claiming.append(rule)
            continue
        answer = permission_queries.request_permission(
            region.name, bucket=bucket, destination_bucket=rule.target_bucket
        )
        if answer is None:
            # That region decides when the changes arrive.
            consent.unasked.append(region.name)
        elif not answer.is_allowed:
            raise S3Error("AccessDenied", answer.reason)
    return consent
