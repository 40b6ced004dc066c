"""Grants and revokes destinations, for the admin, REST and the configuration file."""

from collections.abc import Iterable

from replication.core.rule_options import is_made_through_s3
from replication.log.errors import ControlError
from replication.log.writes.register_writes import change_register, write_register
from replication.models import (
    BucketReplicationConfig,
    RegionKind,
    ReplicationGrant,
    ReplicationRegion,
)
from replication.regions.agreed import grant_rows
from replication.regions.grants.core import ROOT, validate_patterns
from replication.regions.rules import reserved_destinations, rule_writes
from rs3gw.common import clock
from rs3gw.common.errors import Rs3gwError


class NoSuchGrant(Rs3gwError):
    code = "NoSuchGrant"


def find(*, account: str, region: str) -> ReplicationGrant | None:
    return grant_rows.grants().filter(account=account, region=region).first()


def get(*, account: str, region: str) -> ReplicationGrant:
    found = find(account=account, region=region) if f"{account}{region}".isprintable() else None
    if found is None:
        raise NoSuchGrant(f"The team {account[:64]!a} has no grant for {region[:63]!a}.")
    return found


def is_s3_endpoint_grant(granted: ReplicationGrant) -> bool:
    return ReplicationRegion.objects.filter(name=granted.region, kind=RegionKind.S3).exists()


def claimed_buckets(granted: ReplicationGrant) -> list[str]:
    """Return the buckets at an endpoint that a grant's account got by using them first."""
    claims = grant_rows.claims().filter(account=granted.account, region=granted.region)
    return sorted(claims.values_list("bucket", flat=True))


def usable_regions(account: str) -> list[str]:
    """Return the regions that an account may name in PutBucketReplication."""
    regions = ReplicationRegion.objects.exclude(name__in=reserved_destinations.minio_connections())
    if account != ROOT:
        regions = regions.filter(
            name__in=grant_rows.grants().filter(account=account).values("region")
        )
    return sorted(regions.values_list("name", flat=True))


def validate_grant(*, account: str, buckets: Iterable[str]) -> list[str]:
    """Return the patterns of a grant as they are stored, without reading the database.

    Raises:
        ControlError: A pattern is invalid, or the account is root.
    """
    if account == ROOT:
        raise ControlError("The team root may use every region. It needs no grant.")
    try:
        return validate_patterns(buckets)
    except ValueError as error:
        raise ControlError(str(error)) from None


def grant(
    *, account: str, region: str, buckets: Iterable[str] | None = None, author: str = ""
) -> ReplicationGrant:
    """Let an account name a region in PutBucketReplication, or replace the buckets of its grant.

    Args:
        buckets: Names or patterns of existing buckets at an S3 endpoint that it may name; None
            keeps those of its grant.

    Raises:
        ControlError: The account or region does not exist, or a pattern is invalid.
    """
    patterns = validate_grant(account=account, buckets=buckets or ())
    owner = grant_rows.account_of(account) if account.isprintable() else None
    if owner is None:
        raise ControlError(f"There is no team {account[:64]!a}. Create it first.")
    if owner != account:
        raise ControlError(f"{account} is a user. Grant the region to its team, {owner}.")
    row = ReplicationRegion.objects.filter(name=region).first() if region.isprintable() else None
    if row is None or not (row.sealed_pairing_key or row.sealed_credentials):
        raise ControlError(f"There is no region {region[:63]!a}. Connect it first.")
    if region in reserved_destinations.minio_connections():
        raise ControlError(
            f"{region} is the connection of a MinIO import, and has MinIO's root key. Connect that "
            "MinIO as another region, with a key of its own, and grant that."
        )
    if patterns and row.kind != RegionKind.S3:
        raise ControlError(
            f"Leave the buckets empty: {region} is an rs3gw region, and decides itself which of "
            "its buckets a team may use."
        )
    former = find(account=account, region=region)
    if buckets is None and former:
        patterns = former.buckets
    wanted = ReplicationGrant(
        region=region,
        account=account,
        buckets=patterns,
        granted_by=author,
        granted_at=clock.utcnow(),
    )
    value = grant_rows.register_value_of(wanted)
    previous = grant_rows.GRANTS.read(str(wanted)) if former else None
    change_register(grant_rows.GRANTS, str(wanted), previous, value, author=author)
    return get(account=account, region=region)


def revoke(*, account: str, region: str, keeps_rules: bool = False, author: str = "") -> list[str]:
    """End a grant, and turn off the rules that depend on it; return their names. Copies stay.

    Args:
        keeps_rules: Whether those rules go on copying. The account can then only keep them as they
            are, turn them off or delete them.

    Raises:
        NoSuchGrant: There is no such grant.
    """
    revoked = get(account=account, region=region)
    write_register(grant_rows.GRANTS, str(revoked), None, author=author)
    rows = [] if keeps_rules else dependent_rules(revoked)
    disable_rules(rows, author=author)
    return [row.name for row in rows]


def disable_rules(rows: Iterable[BucketReplicationConfig], *, author: str) -> None:
    # A mirror's rule needs no grant, even if an account made it.
    for row in (row for row in rows if not row.is_mirror):
        options = row.to_rule().options()
        options["is_enabled"] = False
        rule_writes.save_rule(
            name=row.name, bucket=row.bucket, region=row.region, author=author, **options
        )


def dependent_rules(granted: ReplicationGrant) -> list[BucketReplicationConfig]:
    """Return the enabled rules that a grant's account has made through S3 for its region."""
    return enabled_rules(account=granted.account, region=granted.region)


def enabled_rules(*, account: str, region: str) -> list[BucketReplicationConfig]:
    """Return the enabled rules that an account has made through S3 for a region."""
    rows = BucketReplicationConfig.objects.select_related("region").filter(
        region__name=region, owner=account, is_enabled=True, home=""
    )
    return [row for row in rows if is_made_through_s3(row.name)]
