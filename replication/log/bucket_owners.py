"""Looks up the past owners of bucket names; the logic is in `core.owner_periods`."""

from collections.abc import Iterable

from django.db.models import Exists, OuterRef, Q, QuerySet

from replication.core.events import ReplicationEvent
from replication.core.rules import Rule
from replication.log import registers
from replication.log.core import owner_periods
from replication.log.core.bucket_names import conflict_name_range
from replication.log.core.owner_periods import BucketStatus, OwnershipPeriod
from replication.models import (
    BandwidthLimit,
    BucketOpening,
    BucketReplicationConfig,
    CopyJob,
    DeleteHold,
    HoldState,
    LimitScope,
    QuarantinedVersion,
    QuarantineOutcome,
)
from replication.models.register import Register
from rs3gw.common import hlc
from rs3gw.common.cache import cached
from rs3gw.storage import selectors
from rs3gw.storage.models import Bucket, BucketState

ACCOUNT_SCOPE = registers.ACCOUNT_SCOPE
# This account cannot be deleted, and each node creates its own record of it.
_ROOT = "root"


def owner_at(name: str, at_ms: int, account: str = "") -> str:
    """Return the owner of the bucket that had a name at a time, or was the next; "" for none."""
    generations = _created_generations(name) if account else _generations_with_name(name)
    return owner_periods.owner_at(map(_ownership_period, generations), at_ms, account)


def last_owner_at(name: str, at_ms: int) -> str:
    """Return the owner of the bucket that had a name at a time, or last before; "" for none."""
    return owner_periods.last_owner_at(map(_ownership_period, _generations_with_name(name)), at_ms)


def owner_of_register(scope: str, register: str, bucket_name: str) -> str:
    """Return the owner of the bucket for which a register was last written."""
    return last_owner_at(
        bucket_name, hlc.physical_ms(registers.kind_of(scope).last_write_hlc(register))
    )


def is_register_for_former_owner(scope: str, register: str, bucket_name: str) -> bool:
    """Return whether a register was written for another account's bucket of this name."""
    if bucket_name not in _deleted_bucket_names(""):
        return False
    owner = owner_of_register(scope, register, bucket_name)
    return ownership_status(bucket_name, owner) is BucketStatus.OTHER_OWNER


def is_limit_for_former_owner(limit: BandwidthLimit) -> bool:
    """Return whether a limit was set for another account's bucket of its name."""
    return limit.scope == LimitScope.BUCKET and is_register_for_former_owner(
        "bandwidth", f"{limit.scope}/{limit.name}", limit.name
    )


@cached
def _deleted_bucket_names(_: str) -> frozenset[str]:
    deleted = Bucket.objects.filter(delete_hlc__isnull=False)
    return frozenset(deleted.order_by().values_list("name", flat=True))


def reused_names() -> frozenset[str]:
    """Return the names of deleted buckets that a rule has for another account."""
    return _reused_names("")


@cached
def _reused_names(_: str) -> frozenset[str]:
    deleted = Bucket.objects.filter(delete_hlc__isnull=False)
    of_another = BucketReplicationConfig.objects.filter(bucket=OuterRef("name"))
    of_another = of_another.exclude(owner=OuterRef("owner"))
    named = Bucket.objects.filter(Exists(of_another), name__in=deleted.values("name"))
    return frozenset(named.order_by().values_list("name", flat=True))


def current_owner(name: str) -> str | None:
    """Return the owner of the bucket that has a name now; None if there is none."""
    bucket = selectors.find_bucket(name)
    return None if bucket is None else bucket.owner


def current_owners(names: Iterable[str]) -> dict[str, str]:
    """Return the owners of the buckets that have these names now."""
    served = Bucket.objects.filter(name__in=set(names), state__in=selectors.SERVED_STATES)
    return dict(served.values_list("name", "owner"))


def ownership_status(name: str, owner: str) -> BucketStatus:
    """Return whether an owner's bucket exists, was deleted or has another owner now."""
    return owner_periods.ownership_status(owner, current_owner(name))


@cached
def owner_of_incarnation(incarnation: str) -> str | None:
    """Return the owner of a bucket, even of a deleted one; None if it is unknown."""
    generation = selectors.find_exact_incarnation(incarnation) if incarnation else None
    if generation is None or not generation.create_seq:
        return None
    if generation.delete_hlc is None:
        return generation.owner
    return owner_periods.owner_label(
        _ownership_period(generation), map(_ownership_period, _generation_rows(generation.name))
    )


def rules_for_event(event: ReplicationEvent, rules: Iterable[Rule]) -> list[Rule]:
    """Return the rules that were made for the bucket of an event in the log.

    Its name may have passed to another account since the event was written.
    """
    named = [rule for rule in rules if rule.bucket == event.bucket]
    owner = owner_of_incarnation(event.bucket_incarnation) if named else None
    if owner is None:
        return []
    return [rule for rule in named if owner == (rule.owner or current_owner(rule.bucket))]


def incarnations_owned_by(name: str, owner: str) -> list[str]:
    """Return the incarnations of an owner's buckets of a name, deleted ones too."""
    known = map(str, _generation_rows(name).values_list("incarnation", flat=True))
    return [one for one in known if owner_of_incarnation(one) == owner]


def incarnations_of_other_owners(name: str, owner: str) -> list[str]:
    """Return the incarnations of the buckets that other accounts had or have under a name."""
    if not owner or name not in _deleted_bucket_names(""):
        return []
    known = map(str, _generation_rows(name).values_list("incarnation", flat=True))
    return [one for one in known if owner_of_incarnation(one) != owner]


def incarnations_of_former_owners(names: Iterable[str]) -> list[str]:
    """Return the incarnations of the deleted buckets whose names other accounts have now."""
    reused = _deleted_bucket_names("").intersection(names)
    owners = current_owners(reused) if reused else {}
    return [
        one for name, owner in owners.items() for one in incarnations_of_other_owners(name, owner)
    ]


def is_name_referenced(name: str) -> bool:
    """Return whether any configuration refers to a name; then its deleted buckets are kept."""
    registers_of_name = Register.objects.filter(
        Q(scope="write-hold", name=name)
        | Q(scope="bandwidth", name=f"bucket/{name}")
        | Q(scope="main-site", name__endswith=f"/{name}"),
        is_deleted=False,
    )
    return (
        BucketReplicationConfig.objects.filter(bucket=name).exists()
        or CopyJob.objects.filter(
            Q(bucket=name) | Q(options__to_bucket=name), finished_at=None
        ).exists()
        or DeleteHold.objects.filter(bucket=name, state=HoldState.HELD).exists()
        or QuarantinedVersion.objects.filter(bucket=name, outcome=QuarantineOutcome.OPEN).exists()
        or BucketOpening.objects.filter(bucket=name).exists()
        or registers_of_name.exists()
    )


def _created_generations(name: str) -> list[Bucket]:
    """Return `_generation_rows` without the cost of the ORM."""
    similar = selectors.buckets_in_name_range(*conflict_name_range(name))
    renamed = [one for one in similar if one.state == BucketState.RENAMED]
    found = (*selectors.buckets_in_name_range(name, name), *renamed)
    return [one for one in found if one.create_seq]


def _generation_rows(name: str) -> QuerySet[Bucket]:
    named = Q(name=name) | Q(state=BucketState.RENAMED, name__range=conflict_name_range(name))
    return Bucket.objects.filter(named, create_seq__gt=0).order_by()


def _generations_with_name(name: str) -> QuerySet[Bucket]:
    """Return the generations that had a name; one that lost it to an earlier one never had it."""
    renamed = Q(state=BucketState.RENAMED) | Q(alias_of__state=BucketState.RENAMED)
    return _generation_rows(name).exclude(renamed)


def _ownership_period(generation: Bucket) -> OwnershipPeriod:
    # A bucket outlives its deletion if it holds objects that the delete had not seen.
    deleted_hlc = None if generation.state == BucketState.DELETE_CONFLICT else generation.delete_hlc
    return OwnershipPeriod(
        account=generation.owner,
        created_ms=hlc.physical_ms(generation.create_hlc),
        deleted_ms=None if deleted_hlc is None else hlc.physical_ms(deleted_hlc),
        account_created_ms=0 if deleted_hlc is None else account_created_ms(generation.owner),
    )


def account_created_ms(account: str) -> int:
    value = None if account == _ROOT else registers.ACCOUNTS.read(account)
    return value.get("created_at_ms", 0) if value else 0
