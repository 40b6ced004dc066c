"""Grants accounts the destinations of the rules that they had before grants were needed.

`rs3gw check --upgrade` calls `find_legacy_rules` before the migration, so it reads only columns
that the tables of 0.1.0 have.
"""

from collections.abc import Iterator
from dataclasses import dataclass

from django.apps.registry import Apps
from django.conf import settings

from replication.log import bucket_owners
from replication.log.core.owner_periods import BucketStatus
from replication.models import BucketReplicationConfig, RegionKind, ReplicationGrant, Unsent
from replication.regions.agreed import definitions, grant_rows
from replication.regions.core.definition_values import RuleValue
from replication.regions.grants.core import ROOT
from replication.regions.rules import reserved_destinations
from rs3gw.common import clock


@dataclass(frozen=True, slots=True, kw_only=True)
class LegacyRule:
    """A rule that was last saved before 1901a5e7, which brought grants.

    Attributes:
        listed_buckets: What its owner's grant must list, so that the owner can make it again.
        owner: The account whose bucket it was made for.
        refusal: Why nobody could make it today; "" if an admin could.
    """

    name: str
    bucket: str
    region: str
    target_bucket: str
    listed_buckets: tuple[str, ...]
    owner: str
    status: BucketStatus
    refusal: str

    @property
    def qualifies_for_grant(self) -> bool:
        """Whether its owner gets a grant; never one that an admin has changed or revoked."""
        if self.refusal or self.status is BucketStatus.OTHER_OWNER or self.owner in ("", ROOT):
            return False
        last = grant_rows.GRANTS.last_write(f"{self.region}/{self.owner}")
        is_undecided = last is None or grant_rows.is_created_by_upgrade(last.value)
        return is_undecided and grant_rows.account_of(self.owner) == self.owner


def find_legacy_rules(**where: str) -> Iterator[LegacyRule]:
    """Yield all legacy rules, or those `where` columns have certain values."""
    columns = ("name", "home", "bucket", "destination_bucket", "transforms")
    rows = BucketReplicationConfig.objects.filter(**where)
    for row in rows.values(*columns, "region__name", "region__kind"):
        value = definitions.read_rule(row["name"], row["home"])
        if value is None or "owner_since_ms" in value:
            continue
        bucket, region = row["bucket"], row["region__name"]
        target = row["destination_bucket"] or bucket
        made_ms = value.get("places_since_ms") or value.get("created_ms", 0)
        owner = bucket_owners.owner_at(bucket, made_ms)
        is_endpoint = row["region__kind"] == RegionKind.S3 or bool(value.get("region_home"))
        # An admin may have given each account a prefix in one bucket.
        has_prefix = any(step.get("kind") == "prefix" for step in row["transforms"])
        yield LegacyRule(
            name=row["name"],
            bucket=bucket,
            region=region,
            target_bucket=target,
            listed_buckets=(target,) if is_endpoint and not has_prefix else (),
            owner=owner,
            status=bucket_owners.ownership_status(bucket, owner),
            refusal=reserved_destinations.refusal_reason(region, target),
        )


def grant_destinations(**where: str) -> None:
    """Create the grants of legacy rules on this node; `grant_rows.publish_unsent` follows."""
    for rule in find_legacy_rules(**where):
        if not rule.qualifies_for_grant:
            continue
        grant, _ = ReplicationGrant.objects.get_or_create(
            region=rule.region,
            account=rule.owner,
            defaults={"is_from_upgrade": True, "granted_at": clock.utcnow(), "unsent": Unsent.SAVE},
        )
        is_ended = grant.unsent == Unsent.DELETE
        buckets = sorted({*rule.listed_buckets, *([] if is_ended else grant.buckets)})
        if is_ended or buckets != grant.buckets:
            grant.buckets, grant.unsent = buckets, Unsent.SAVE
            grant.save()


def on_rule_saved(name: str, value: RuleValue) -> None:
    """Create the grant for a rule that a member saved before 1901a5e7, and has sent only now."""
    is_of_member = value.get("saved_in", "") in ("", settings.RS3GW_REGION)
    if is_of_member and "owner_since_ms" not in value:
        grant_destinations(name=name)


def after_migration(apps: Apps | None = None, **_: object) -> None:
    """Make the grants for the rules that were stored before 1901a5e7."""
    # `migrate` may stop at tables without grants.
    if apps is not None and grant_rows.has_grant_tables(apps):
        grant_destinations()
