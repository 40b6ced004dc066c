"""Grants and revokes destinations, for the admin, REST and the configuration file."""

from collections.abc import Callable, Iterable

from cluster import selectors as cluster
from replication.log.errors import ControlError
from replication.log.register_writes import delete_register, put_register
from replication.models import (
    BucketReplicationConfig,
    RegionKind,
    ReplicationGrant,
    ReplicationRegion,
)
from replication.regions import region_writes
from replication.regions.core.grants import ROOT, checked_patterns, is_made_through_s3
from replication.regions.grants import records
from rs3gw.common import clock
from rs3gw.common.errors import Rs3gwError
from rs3gw.storage.models import Bucket, BucketState

# Functions that raise an error unless a name is that of an account; the S3 package has the users.
account_checks: list[Callable[[str], None]] = []


class NoSuchGrant(Rs3gwError):
    code = "NoSuchGrant"


def find(*, account: str, region: str) -> ReplicationGrant | None:
    return records.grants().filter(account=account, region=region).first()


def get(*, account: str, region: str) -> ReplicationGrant:
    found = find(account=account, region=region) if f"{account}{region}".isprintable() else None
    if found is None:
        raise NoSuchGrant(f"The account {account[:64]!a} has no grant for {region[:63]!a}.")
    return found


def check(*, account: str, buckets: Iterable[str]) -> list[str]:
    """Return the patterns of a grant as they are stored, without reading the database.

    Raises:
        ControlError: A pattern is invalid, or the account is root.
    """
    if account == ROOT:
        raise ControlError("The account root may use every region. It needs no grant.")
    try:
        return checked_patterns(buckets)
    except ValueError as error:
        raise ControlError(str(error)) from None


def grant(
    *, account: str, region: str, buckets: Iterable[str] = (), author: str = ""
) -> ReplicationGrant:
    """Let an account name a region in PutBucketReplication, or replace the buckets of its grant.

    Args:
        buckets: Names or patterns of existing buckets at an S3 endpoint that it may name.

    Raises:
        ControlError: The account or region does not exist, a pattern is invalid, or a member runs
            an earlier release.
    """
    patterns = check(account=account, buckets=buckets)
    for check_account in account_checks:
        check_account(account)
    row = ReplicationRegion.objects.filter(name=region).first() if region.isprintable() else None
    if row is None or not (row.sealed_pairing_key or row.sealed_credentials):
        raise ControlError(f"There is no region {region[:63]!a}. Connect it first.")
    if patterns and row.kind != RegionKind.S3:
        raise ControlError(
            f"Leave the buckets empty: {region} is an rs3gw region, and decides itself which of "
            "its buckets an account may use."
        )
    _require_upgraded()
    wanted = ReplicationGrant(
        region=region,
        account=account,
        buckets=patterns,
        granted_by=author,
        granted_at=clock.utcnow(),
    )
    value = records.value_of(wanted)
    put_register(scope=records.GRANT_SCOPE, name=str(wanted), value=value, author=author)
    return get(account=account, region=region)


def revoke(*, account: str, region: str, keeps_rules: bool = False, author: str = "") -> list[str]:
    """End a grant, and turn off the rules that depend on it; return their names. Copies stay.

    Args:
        keeps_rules: Whether those rules go on copying. The account can then only keep them as they
            are, turn them off or delete them.

    Raises:
        NoSuchGrant: There is no such grant.
        ControlError: A member runs an earlier release.
    """
    revoked = get(account=account, region=region)
    _require_upgraded()
    delete_register(scope=records.GRANT_SCOPE, name=str(revoked), author=author)
    rows = [] if keeps_rules else dependent_rules(revoked)
    for row in rows:
        options = row.to_rule().options() | {"is_enabled": False}
        region_writes.save_rule(
            name=row.name, bucket=row.bucket, region=row.region, author=author, **options
        )
    return [row.name for row in rows]


def dependent_rules(granted: ReplicationGrant) -> list[BucketReplicationConfig]:
    """Return the enabled rules that a grant's account has made through S3 for its region."""
    owned = Bucket.objects.filter(owner=granted.account).exclude(state=BucketState.DELETED)
    rows = BucketReplicationConfig.objects.select_related("region").filter(
        region__name=granted.region, bucket__in=owned.values("name"), is_enabled=True, home=""
    )
    return [row for row in rows if is_made_through_s3(row.name)]


def _require_upgraded() -> None:
    if older := cluster.nodes_without(records.FEATURE):
        raise ControlError(f"Upgrade {', '.join(older)} first: its release has no grants.")
