"""Finds the buckets that still give access to an account that was deleted.

Policies and access lists name an account by its ID, so a new account with that ID would inherit
the access. One that was put after the deletion is meant for the new account.
"""

import json
from collections.abc import Iterator

from replication.log.registers import BUCKET_SETTINGS
from rs3gw.s3.core.errors import S3Error
from rs3gw.s3.core.policies import acl
from rs3gw.s3.core.policies.policy_parser import parse_bucket_policy
from rs3gw.storage.models import Bucket, BucketState


def settings_granting_access(account: str, *, deleted_hlc: int) -> list[str]:
    """Return those policies and access lists, each as `the policy of photos`."""
    return sorted(set(_iter_granting_settings(account, deleted_hlc)))


def _iter_granting_settings(account: str, deleted_hlc: int) -> Iterator[str]:
    buckets = Bucket.objects.exclude(state=BucketState.DELETED).exclude(owner=account)
    names = {str(bucket.incarnation): bucket.name for bucket in buckets}
    for setting in BUCKET_SETTINGS.current(name__in=("policy", "acl"), hlc__lt=deleted_hlc):
        bucket, value = names.get(setting.part), setting.value
        if bucket is None or value is None:
            continue
        if setting.name == "policy" and _policy_allows(value["text"], bucket, account):
            yield f"the policy of {bucket}"
        elif setting.name == "acl":
            grants = acl.from_json(json.loads(value["text"])).grants
            if any(grant.grantee == account for grant in grants):
                yield f"the access list of {bucket}"


def _policy_allows(text: str, bucket: str, account: str) -> bool:
    try:
        policy = parse_bucket_policy(text, bucket=bucket)
    except S3Error:
        # An unreadable policy denies everything.
        return False
    return any(statement.allows and statement.names(account) for statement in policy.statements)
