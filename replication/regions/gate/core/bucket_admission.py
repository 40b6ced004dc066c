"""Decides into which bucket the changes of another region's bucket go, if into any.

An arriving bucket never displaces one that is here. It gets a free name, or its changes go into the
bucket that has the name, as far as that bucket's owner allows it.
"""

from collections.abc import Mapping
from dataclasses import dataclass
from enum import Enum, auto
from typing import Any

from replication.log.core.bucket_names import conflict_name
from rs3gw.storage.core.bucket_name_rules import check_bucket_name, check_new_bucket_name


@dataclass(frozen=True, slots=True, kw_only=True)
class Source:
    """A bucket of another region, with the name and incarnation that it requests here.

    Attributes:
        account: Its owner.
        home_region: The region in which it was created.
        same_as: The other incarnations of its name and owner there. None if the request does
            not say.
        is_mirrored: Whether a mirror sends it, whose changes must not go into unrelated buckets.
        is_deleted: Whether a mirror sends the last changes of a bucket that is gone there.
        mirrored_with: The origins whose mirrors with the sender have this bucket.
    """

    name: str
    incarnation: str
    account: str
    home_region: str
    same_as: frozenset[str] | None = None
    is_mirrored: bool = False
    is_deleted: bool = False
    mirrored_with: frozenset[str] = frozenset()

    @classmethod
    def from_record(cls, incarnation: str, record: Mapping[str, Any]) -> Source:
        """Read a bucket record of a batch; may raise `KeyError` or `TypeError`."""
        same_as = record.get("same_as")
        return cls(
            name=str(record["name"]),
            incarnation=incarnation,
            account=str(record["owner"]),
            home_region=str(record["region"]),
            same_as=None if same_as is None else frozenset(map(str, same_as)),
            is_mirrored=record.get("is_mirrored") is True,
            is_deleted=record.get("is_deleted") is True,
            mirrored_with=frozenset(map(str, record.get("mirrored_with", ()))),
        )


@dataclass(frozen=True, slots=True, kw_only=True)
class Holder:
    """The bucket that has the name here.

    Attributes:
        incarnations: All that belong to it, deleted ones too.
        home_regions: The regions in which its undeleted incarnations were created.
        is_opened: Whether an admin here has opened it to the source's account.
        is_opened_by_policy: Whether its policy lets that account replicate any objects.
    """

    owner: str
    incarnations: frozenset[str]
    home_regions: frozenset[str]
    is_opened: bool = False
    is_opened_by_policy: bool = False

    @classmethod
    def copy_of(cls, source: Source) -> Holder:
        return cls(
            owner=source.account,
            incarnations=frozenset({source.incarnation}),
            home_regions=frozenset({source.home_region}),
        )


class AdmissionMode(Enum):
    """The basis on which a source's changes are admitted to a bucket here."""

    # They make a copy, or reach the copy or the original of that very bucket.
    SAME_BUCKET = auto()
    # They go into another bucket of the same account.
    OWN_BUCKET = auto()
    # They go into a bucket that an admin here has opened.
    OPENED = auto()
    # They go into another account's bucket, as far as its policy allows each of them.
    BY_POLICY = auto()


@dataclass(frozen=True, slots=True)
class Refused:
    """No change of the source is accepted; `reason` is for people on both sides."""

    reason: str
    detail: str = ""


def admit_bucket(
    source: Source, holder: Holder | None, *, sender: str, has_same_accounts: bool, is_known: bool
) -> AdmissionMode | Refused:
    """Decide about the changes of a bucket in the region `sender`.

    Args:
        holder: None if the name is free.
        has_same_accounts: Whether an account's name means the same account there and here.
        is_known: Whether the source has had a copy here, which may have been deleted.
    """
    if holder is None:
        return _admit_new(source, has_same_accounts=has_same_accounts, is_known=is_known)
    is_same_owner = holder.owner == source.account
    if is_same_owner and _is_same_bucket(source, holder):
        if has_same_accounts or holder.home_regions == {sender}:
            return AdmissionMode.SAME_BUCKET
    elif is_same_owner and has_same_accounts:
        return AdmissionMode.OWN_BUCKET
    if holder.is_opened:
        return AdmissionMode.OPENED
    if holder.is_opened_by_policy and has_same_accounts:
        return AdmissionMode.BY_POLICY
    # The reason names no account of this region: the sender's users read it.
    return Refused(f"the bucket {source.name} exists and is not opened to {source.account}")


def _admit_new(
    source: Source, *, has_same_accounts: bool, is_known: bool
) -> AdmissionMode | Refused:
    # A copy keeps its name, even if that name was reserved later.
    check = check_bucket_name if is_known else check_new_bucket_name
    if check(source.name) or source.name.endswith(conflict_name("", source.incarnation)):
        return Refused(f"no bucket can have the name {source.name}")
    if not has_same_accounts:
        return Refused(
            f"an admin there must create the bucket {source.name} and open it to {source.account}"
        )
    return AdmissionMode.SAME_BUCKET


def _is_same_bucket(source: Source, holder: Holder) -> bool:
    """Return whether the holder is the source, or the copy of an earlier bucket of its name."""
    if source.incarnation in holder.incarnations:
        # A copy that was deleted and made again here is a bucket of this region.
        return source.home_region in holder.home_regions
    is_related = source.same_as is None or not source.same_as.isdisjoint(holder.incarnations)
    return is_related and holder.home_regions == {source.home_region}
