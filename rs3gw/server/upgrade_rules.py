"""The part of `rs3gw check --upgrade` about rules: new grants, and what is no longer allowed.

The tables may be those of any release.
"""

from collections.abc import Iterator, Sequence
from typing import NamedTuple

from django.conf import settings
from django.db import DatabaseError

from replication.log.core.bucket_names import CONFLICT_SUFFIX_CHARS, conflict_name
from replication.log.core.owner_periods import BucketStatus
from replication.models import BucketReplicationConfig
from replication.regions.core.region_checks import Check, Verdict
from replication.regions.grants import earlier_rules
from replication.regions.grants.core import ROOT
from replication.regions.grants.earlier_rules import LegacyRule
from rs3gw.storage.models import Bucket, BucketState
from rs3gw.storage.selectors import SERVED_STATES


class _Route(NamedTuple):
    """Where a rule copies an account's bucket."""

    account: str
    region: str
    rule: str
    bucket: str
    target_bucket: str


def checks() -> list[Check]:
    try:
        rules = list(earlier_rules.find_legacy_rules())
        granted = [
            _Route(rule.owner, rule.region, rule.name, rule.bucket, rule.target_bucket)
            for rule in rules
            if rule.qualifies_for_grant
        ]
    except DatabaseError:
        # The tables of release 0.1 lack columns that the history of a bucket's name needs.
        rules, granted = [], list(_routes_by_present_owner())
    return [*_grant_checks(granted), *_refused_rule_checks(rules), *_name_conflict_checks()]


def _routes_by_present_owner() -> Iterator[_Route]:
    buckets = Bucket.objects.filter(state__in=SERVED_STATES).exclude(owner=ROOT)
    owners = dict(buckets.values_list("name", "owner"))
    rows = BucketReplicationConfig.objects.values_list(
        "region__name", "name", "bucket", "destination_bucket"
    )
    for region, name, bucket, destination in rows:
        if bucket in owners:
            yield _Route(owners[bucket], region, name, bucket, destination or bucket)


def _grant_checks(granted: Sequence[_Route]) -> Iterator[Check]:
    by_grant: dict[tuple[str, str], list[str]] = {}
    for route in granted:
        text = f"{route.rule} ({route.bucket} to {route.target_bucket})"
        by_grant.setdefault((route.account, route.region), []).append(text)
    for (account, region), routes in sorted(by_grant.items()):
        yield Check(
            name="grant",
            title=f"Grant of {region} to {account}",
            verdict=Verdict.WARNING,
            found=f"these rules have no grant: {', '.join(routes)}",
            meaning=f"The upgrade grants {account} these destinations, so the rules go on copying.",
            advice=f"If {account} should not copy there, run this after the upgrade: "
            f"rs3gw grants revoke {region} {account}",
        )


def _refused_rule_checks(rules: Sequence[LegacyRule]) -> Iterator[Check]:
    for rule in rules:
        if rule.status is BucketStatus.OTHER_OWNER:
            yield Check(
                name="rule",
                title=f"Rule {rule.name}",
                verdict=Verdict.WARNING,
                found=f"it was made for the bucket {rule.bucket} of {rule.owner}, and another "
                "account has a bucket of that name now",
                meaning="After the upgrade, the rule no longer copies that bucket. What it has "
                f"copied so far stays in {rule.target_bucket} at {rule.region}.",
                advice="Delete the rule, and make a new one if the bucket should be copied.",
            )
        elif rule.refusal:
            yield Check(
                name="rule",
                title=f"Rule {rule.name}",
                verdict=Verdict.WARNING,
                found=f"{rule.target_bucket} at {rule.region} is not allowed as a destination",
                meaning="The rule goes on copying, but it could not be made again.",
                advice=rule.refusal,
            )


def _name_conflict_checks() -> Iterator[Check]:
    """Find buckets of this region whose name a bucket from another region had too."""
    own = settings.RS3GW_REGION
    rows = Bucket.objects.values("name", "owner", "region")
    for renamed in rows.filter(state=BucketState.RENAMED):
        start = renamed["name"][:-CONFLICT_SUFFIX_CHARS]
        for holder in rows.filter(state=BucketState.LIVE, name__startswith=start[:3]):
            local, arrived = sorted((renamed, holder), key=lambda row: row["region"] != own)
            is_between_regions = local["region"] == own != arrived["region"]
            if is_between_regions and conflict_name(holder["name"], "") == start:
                name, sender, account = holder["name"], arrived["region"], arrived["owner"]
                yield Check(
                    name="bucket",
                    title=f"Bucket {name}",
                    verdict=Verdict.WARNING,
                    found=f"{local['owner']} made it here, and {account} copies a bucket from "
                    f"{sender} under the same name; one of them is now {renamed['name']}",
                    meaning=f"After the upgrade, the bucket of {local['owner']} has the name, and "
                    f"changes from {sender} are refused.",
                    advice=f"Give the rule in {sender} another destination bucket, or open {name} "
                    f"to {account} here after the upgrade.",
                )
