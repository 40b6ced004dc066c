"""Determines which account owned a bucket name at a given time.

Rules, jobs, limits and write holds refer to a bucket by its name. Each belongs to the account that
owned the bucket when it was made. It applies again if that account creates the bucket again, and
never to a bucket of another account. An account that was deleted and created again under its name
is another account.
"""

from collections.abc import Iterable
from dataclasses import dataclass
from enum import StrEnum

# No account's name has a space.
_DELETED = " (deleted)"


class BucketStatus(StrEnum):
    """The current status of the bucket that a rule, job or limit was created for."""

    PRESENT = "present"
    NOT_CREATED = "not_created"
    DELETED = "deleted"
    OTHER_OWNER = "other_owner"

    @property
    def is_lost(self) -> bool:
        return self in (BucketStatus.DELETED, BucketStatus.OTHER_OWNER)


@dataclass(frozen=True, slots=True, kw_only=True)
class OwnershipPeriod:
    """The time in which one generation of a bucket had its name.

    Attributes:
        deleted_ms: None while it exists.
        account_created_ms: When the account that has the owner's name now was created; 0 if there
            is none.
    """

    account: str
    created_ms: int
    deleted_ms: int | None = None
    account_created_ms: int = 0

    def lasts_until(self, at_ms: int) -> bool:
        return self.deleted_ms is None or self.deleted_ms >= at_ms


def owner_label(tenure: OwnershipPeriod, tenures: Iterable[OwnershipPeriod]) -> str:
    """Return the owner of one of a name's tenures; "alice (deleted)" for an earlier alice."""
    since_ms = tenure.account_created_ms
    if tenure.lasts_until(since_ms + 1):
        return tenure.account
    # A copy from another region may be here before its owner's account.
    was_taken_over = any(
        other.account == tenure.account
        and other.created_ms < since_ms
        and other.lasts_until(since_ms + 1)
        for other in tenures
    )
    return tenure.account if was_taken_over else tenure.account + _DELETED


def account_name(owner: str) -> str:
    """Return the name of an owner's account, even if it was deleted."""
    return owner.removesuffix(_DELETED)


def owner_at(tenures: Iterable[OwnershipPeriod], at_ms: int, account: str = "") -> str:
    """Return the owner of the bucket that had a name at a time, or else was the next to have it.

    Args:
        account: The owner's name, if it was recorded. It is the result if there is no such bucket.
    """
    known = [one for one in tenures if account in ("", one.account)]
    lasting = (one for one in known if one.lasts_until(at_ms))
    first = min(lasting, key=lambda one: (one.created_ms, one.account), default=None)
    return account if first is None else owner_label(first, known)


def last_owner_at(tenures: Iterable[OwnershipPeriod], at_ms: int) -> str:
    """Return the owner of the last bucket that got a name by a time, or else of the first one."""
    known = sorted(tenures, key=lambda one: (one.created_ms, one.account))
    earlier = [one for one in known if one.created_ms <= at_ms]
    return owner_label(earlier[-1] if earlier else known[0], known) if known else ""


def ownership_status(owner: str, present_owner: str | None) -> BucketStatus:
    """Compare an `owner_at` with the owner of the bucket that has the name now, if there is one."""
    if present_owner is None:
        return BucketStatus.DELETED if owner else BucketStatus.NOT_CREATED
    return BucketStatus.PRESENT if owner in ("", present_owner) else BucketStatus.OTHER_OWNER


def describe(status: BucketStatus, bucket: str, owner: str) -> str:
    """Return a sentence about a bucket that is not present; "" if it is."""
    return {
        BucketStatus.PRESENT: "",
        BucketStatus.NOT_CREATED: f"There is no bucket {bucket} yet.",
        BucketStatus.DELETED: f"The bucket {bucket} of {owner} was deleted.",
        BucketStatus.OTHER_OWNER: (
            f"The bucket {bucket} of {owner} was deleted, and another team has its name now."
        ),
    }[status]
