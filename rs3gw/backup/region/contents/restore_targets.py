"""The bucket into which a backup's objects go: the one with the same name and owner."""

from datetime import datetime

from replication.log import region_hooks, registers, write_holds
from replication.log.errors import ControlError
from rs3gw.common import clock, hlc
from rs3gw.common.errors import Rs3gwError
from rs3gw.s3 import team_buckets
from rs3gw.s3.accounts import memberships
from rs3gw.s3.buckets.operations import create_with_settings
from rs3gw.storage import selectors
from rs3gw.storage.models import Bucket

# Objects bring their access control lists, which the deleted bucket may have ignored.
_PRIVATE = {"ownership": "BucketOwnerEnforced"}


def problem(name: str, owner: str, made_at: datetime) -> str:
    """Return why nothing of a backed-up bucket can be restored now, or ""."""
    try:
        _check(name, owner, made_at)
    except Rs3gwError as error:
        return error.message
    return ""


def get_or_create(name: str, owner: str, made_at: datetime, author: str) -> Bucket:
    return _check(name, owner, made_at) or create_with_settings(
        name, owner, team_buckets.first_settings(owner) | _PRIVATE, author
    )


def _check(name: str, owner: str, made_at: datetime) -> Bucket | None:
    bucket = selectors.find_bucket(name)
    if bucket is None:
        region_hooks.check_new_bucket(name)
        if registers.ACCOUNTS.last_delete_hlc(owner) > hlc.pack(clock.to_ms(made_at)):
            raise ControlError(
                f"The team {owner} was deleted. To give the objects to a new team of that name, "
                f"create it and its bucket {name}."
            )
        memberships.check_accounts([owner])
    elif bucket.owner != owner:
        raise ControlError(
            f"{name} belonged to {owner}, and another team has that name now. "
            "Copy the objects out of `rs3gw backup open`."
        )
    else:
        write_holds.check_accepts_writes(bucket)
    return bucket
