"""Says why a user, a key or a permission that was saved gives no access."""

from collections.abc import Iterable

from rs3gw.common import clock
from rs3gw.s3.access_check import Attempt, explain_access
from rs3gw.s3.accounts import users
from rs3gw.s3.models import AccessKey, S3User
from rs3gw.storage import selectors


def about_users(user_ids: Iterable[str]) -> list[str]:
    """Name those of the users, and of their teams, that are disabled."""
    named = S3User.objects.filter(user_id__in=list(user_ids))
    ids = {one for pair in named.values_list("user_id", "account_id") for one in pair}
    return [
        f"The {'team' if one.is_account() else 'user'} {one.user_id} is disabled, so its keys are "
        "refused."
        for one in S3User.objects.filter(user_id__in=ids, is_enabled=False).order_by("user_id")
    ]


def about_keys(keys: Iterable[AccessKey]) -> list[str]:
    """Return why keys that were enabled or created are refused."""
    keys, now = list(keys), clock.utcnow()
    return about_users(key.owner for key in keys) + [
        f"{key.access_key_id} has ended. Enable it on its user's page to remove the end."
        for key in keys
        if key.has_ended(now)
    ]


def about_permission(user_id: str, bucket_name: str) -> list[str]:
    """Return why a user cannot use the bucket that a policy of theirs names."""
    if not bucket_name:
        return []
    bucket = selectors.find_bucket(bucket_name)
    if bucket is None:
        return [f"There is no bucket {bucket_name} yet. Create it, or check the name."]
    listing = Attempt(action="ListBucket", bucket=bucket.name, user=user_id)
    if bucket.owner == users.account_of(user_id) or explain_access(listing).is_allowed:
        return []
    return [f"{bucket.name} belongs to the team {bucket.owner}, so its policy must allow this too."]
