"""Decides which buckets at an S3 endpoint an account may name.

An endpoint sees one key for all accounts of this region, so it cannot tell them apart itself.
"""

import math
from collections.abc import Iterable, Sequence

from django.conf import settings

from cluster.errors import PeerError
from replication.core.rule_options import is_made_through_s3
from replication.core.rules import Rule
from replication.log import job_owners
from replication.log.errors import EventRefused
from replication.models import (
    BucketReplicationConfig,
    ClaimedBucket,
    CopyJob,
    CopyKind,
    RegionKind,
    ReplicationRegion,
    Unsent,
)
from replication.regions.agreed import grant_rows
from replication.regions.grants.core import (
    ROOT,
    Usage,
    Verdict,
    decide_bucket_access,
    reserves_bucket,
)
from replication.regions.rules.reserved_destinations import endpoint_aliases
from rs3gw.common import shared_state
from rs3gw.common.errors import Rs3gwError

REQUEST_TIMEOUT_SECONDS = 5.0


class BucketNotGranted(Rs3gwError):
    code = "AccessDenied"


class EndpointUnavailable(Rs3gwError):
    code = "ServiceUnavailable"
    retryable = True


def check_bucket_access(account: str, region: ReplicationRegion, bucket: str) -> bool:
    """Refuse a bucket that an account may not name; return whether the account must claim it.

    Raises:
        BucketNotGranted: The bucket is somebody else's.
        EndpointSilent: The endpoint does not say whether the bucket exists.
    """
    verdict = _access_verdict(account, region, bucket)
    if verdict is Verdict.TAKEN or (verdict is Verdict.IF_NEW and _bucket_exists(region, bucket)):
        raise _in_use_error(account, region, bucket)
    return verdict is not Verdict.GRANTED


def _in_use_error(account: str, region: ReplicationRegion, bucket: str) -> BucketNotGranted:
    return BucketNotGranted(
        f"The bucket {bucket} at {region} is in use, and not granted to the account {account}. "
        "Name a bucket that does not exist yet, or ask an administrator to add it to the grant."
    )


def claim_if_still_free(account: str, rules: Sequence[Rule], *, author: str) -> None:
    """Claim the buckets that were found to be free.

    Raises:
        BucketNotGranted: Another account has claimed one of them on this node since.
    """
    if not rules:
        return
    with shared_state.locked(settings.RS3GW_DATA_DIR / "claims.lock"):
        for rule in rules:
            region = ReplicationRegion.objects.get(name=rule.region)
            if _access_verdict(account, region, rule.target_bucket) is Verdict.TAKEN:
                raise _in_use_error(account, region, rule.target_bucket)
        claim_buckets(account, rules, author=author)


def first_claim(region: str, bucket: str) -> ClaimedBucket | None:
    """Return the winning claim; two nodes may each have accepted one concurrently."""
    claims = grant_rows.claims().filter(region__in=endpoint_aliases(region), bucket=bucket)
    return min(claims, key=lambda one: (claimed_hlc(one) or math.inf, one.account), default=None)


def claimed_hlc(claimed: ClaimedBucket) -> int:
    """Return when a claim was made; 0 if it has not been published yet."""
    return 0 if claimed.unsent else grant_rows.CLAIMS.last_write_hlc(str(claimed))


def is_losing_claim(claimed: ClaimedBucket) -> bool:
    """Return whether a claim came too late, and the account's grant does not list its bucket."""
    first = first_claim(claimed.region, claimed.bucket)
    region = ReplicationRegion.objects.filter(name=claimed.region).first()
    if first is None or region is None or first.account == claimed.account:
        return False
    return _access_verdict(claimed.account, region, claimed.bucket) is Verdict.TAKEN


def claim_buckets(account: str, rules: Iterable[Rule], *, author: str) -> None:
    """Let an account keep the destination buckets of these rules, also after the rules are gone."""
    for rule in rules:
        ClaimedBucket.objects.update_or_create(
            region=rule.region,
            account=account,
            bucket=rule.target_bucket,
            defaults={"unsent": Unsent.SAVE},
        )
    grant_rows.publish_unsent(author=author)


def rules_without_claim(account: str, rules: Iterable[Rule]) -> list[Rule]:
    """Return those of an account's rules whose destination it may name only while they exist."""
    granted = grant_rows.grants().filter(account=account).values("region")
    rows = ReplicationRegion.objects.filter(kind=RegionKind.S3, name__in=granted)
    endpoints = {row.name: row for row in rows}
    return [
        rule
        for rule in {rule.region: rule for rule in rules if rule.region in endpoints}.values()
        if _access_verdict(account, endpoints[rule.region], rule.target_bucket) is Verdict.IN_USE
    ]


def _access_verdict(account: str, region: ReplicationRegion, bucket: str) -> Verdict:
    if account == ROOT:
        return Verdict.GRANTED
    grant = grant_rows.grants().filter(account=account, region=region.name).first()
    patterns = grant.buckets if grant else ()
    if _is_body_store(region, bucket) and bucket not in patterns:
        return Verdict.TAKEN
    return decide_bucket_access(account, bucket, patterns, _bucket_usage(region, bucket))


def _is_body_store(region: ReplicationRegion, bucket: str) -> bool:
    """Return whether this node keeps the bodies of all accounts in a bucket."""
    store = settings.RS3GW_BODY_ENDPOINT
    if store is None or store.bucket != bucket:
        return False
    # A store without a URL is at Amazon, where a name means one bucket in all regions.
    ending = store.url.lower().rstrip("/") or ".amazonaws.com"
    return any(url.lower().endswith(ending) for url in region.endpoints)


def _bucket_usage(region: ReplicationRegion, bucket: str) -> Usage:
    names = endpoint_aliases(region.name)
    rows = BucketReplicationConfig.objects.filter(region__name__in=names).select_related("region")
    rules = [row.to_rule() for row in rows if (row.destination_bucket or row.bucket) == bucket]
    jobs = CopyJob.objects.filter(kind=CopyKind.IMPORT, region__in=names)
    imports = [job for job in jobs if job.options["source"] == bucket]
    if claimed := first_claim(region.name, bucket):
        # The rule of an account whose claim came too late takes nothing from the first.
        rules = [r for r in rules if r.is_enabled or not is_made_through_s3(r.name)]
    grants = grant_rows.grants().filter(region__in=names)
    return Usage(
        reserving={grant.account for grant in grants if reserves_bucket(grant.buckets, bucket)},
        claimants={claimed.account} if claimed else set(),
        writers={rule.owner for rule in rules if not rule.renames},
        users={*(rule.owner for rule in rules), *map(job_owners.job_bucket_owner, imports)},
    )


def _bucket_exists(region: ReplicationRegion, bucket: str) -> bool:
    # Imported here because the S3 client library is large.
    from replication.regions.s3_endpoints import endpoint_client, endpoint_connection, errors
    from rs3gw.common.s3_client.error_responses import is_absent

    try:
        accesses = endpoint_connection.endpoint_configs(
            region, timeout_seconds=REQUEST_TIMEOUT_SECONDS
        )
        access, client = endpoint_client.first_reachable(accesses, bucket)
        with errors.translate_errors(access.endpoint), errors.ignoring(is_absent):
            client.head_bucket(Bucket=bucket)
            return True
    except PeerError, EventRefused:
        # The reason would name the endpoint's address, which is not for accounts.
        raise EndpointUnavailable(
            f"{region} does not say whether the bucket {bucket} exists. Try again later, or ask "
            "an administrator to add the bucket to the account's grant."
        ) from None
    return False
