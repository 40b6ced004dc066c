"""Resolves concurrent claims of a bucket at an S3 endpoint in favour of one account.

Every node orders the claims alike, so all of them come to the same result.
"""

import logging

from django.db.models import Exists, OuterRef, QuerySet

from cluster import selectors as cluster
from replication.models import ClaimedBucket, Unsent
from replication.regions.agreed import grant_rows
from replication.regions.grants import endpoint_buckets, services
from rs3gw.common import clock, hlc
from rs3gw.common.prepared_query import prepared_for_arguments

logger = logging.getLogger(__name__)
AUTHOR = "another account claimed the destination first"
# A rule is saved after its claim, and may reach this node later.
RULE_WAIT_MS = 600_000


def withdraw_late_claims() -> None:
    """Disable the rules of each account whose claim came too late, and withdraw that claim."""
    for claimed in _contested_claims():
        if endpoint_buckets.is_losing_claim(claimed) and not cluster.write_refusal_reason():
            _withdraw_claim(claimed)


@prepared_for_arguments
def _contested_claims() -> QuerySet[ClaimedBucket]:
    claims = grant_rows.claims()
    rivals = claims.filter(bucket=OuterRef("bucket")).exclude(account=OuterRef("account"))
    return claims.filter(Exists(rivals), unsent=Unsent.NOTHING)


def _withdraw_claim(late: ClaimedBucket) -> None:
    made = services.enabled_rules(account=late.account, region=late.region)
    rules = [row for row in made if row.to_rule().target_bucket == late.bucket]
    services.disable_rules(rules, author=AUTHOR)
    for row in rules:
        logger.warning(
            "the rule %s is turned off: another account claimed %s at %s first",
            row.name,
            late.bucket,
            late.region,
        )
    if rules or clock.now_ms() - hlc.physical_ms(endpoint_buckets.claimed_hlc(late)) > RULE_WAIT_MS:
        ClaimedBucket.objects.filter(pk=late.pk).update(unsent=Unsent.DELETE)
