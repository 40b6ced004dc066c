"""The callers of requests that are decided like S3 requests, but that no key has signed."""

from rs3gw.common import clock
from rs3gw.common.cache import cached
from rs3gw.s3.accounts import cached_users, users
from rs3gw.s3.core.policies.decision import Rights
from rs3gw.s3.core.signature_v4 import SignatureParams
from rs3gw.s3.request import ANONYMOUS, Identity

# No access key has an ID with a space.
NO_KEY = "no key"


def identity_of(user: cached_users.CachedUser) -> Identity:
    """Return a user as the caller of a request that is signed now, by a key without a policy."""
    rights = None if user.is_account() else _rights_of(user.user_id)
    return Identity(NO_KEY, user.user_id, user.account_id, b"", fresh_claim(), rights)


@cached
def _rights_of(user_id: str) -> Rights:
    stored = users.get_user(user_id)
    named = cached_users.policies_of(stored.attached_policies, stored.groups)
    return cached_users.build_rights(stored.account_id, user_id, stored.policies, named)


def fresh_claim() -> SignatureParams:
    return ANONYMOUS.claim._replace(scope="s3", amz_date=f"{clock.utcnow():%Y%m%dT%H%M%SZ}")
