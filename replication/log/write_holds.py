"""Refuses writes to a bucket in this region while another region is its main region.

A hold is a register under the bucket's name, and applies to the buckets of the account that had the
name then. The buckets of a mirror need none: their hold follows from the mirror. Every write needs
the result, so the bucket's row has it: `writes_held_for`, beside its `mirror_reasons`. Changes that
arrive from other regions are not refused.
"""

from collections import defaultdict
from collections.abc import Callable, Iterable
from typing import TypedDict

from replication.log import bucket_owners, region_hooks, registers
from replication.log.errors import WritesHeld
from rs3gw.common import cache, database, node_confirmation
from rs3gw.storage import selectors
from rs3gw.storage.models import Bucket

SCOPE = "write-hold"
HoldOf = Callable[[Bucket, str], str]
UPDATE_ROWS = 900
_UPDATE = (
    "UPDATE storage_bucket SET mirror_reasons = %s, writes_held_for = %s, "
    "settings_revision = settings_revision + 1 WHERE id IN ({})"
)


class Hold(TypedDict):
    region: str


def check_accepts_writes(bucket: Bucket) -> None:
    """Raise `WritesHeld` if a bucket's writes must go to another region."""
    if bucket.writes_held_for:
        raise WritesHeld(bucket.writes_held_for)


def region_named_by_hold(bucket_name: str, owner: str | None = None) -> str:
    """Return the region that a bucket's own hold names; "" if it has none.

    Args:
        owner: The owner of the bucket; by default of the one that has the name now.
    """
    return _region_from_register(HOLDS.read(bucket_name), bucket_name, owner)


def _region_from_register(value: Hold | None, bucket_name: str, owner: str | None = None) -> str:
    region = value["region"] if value else ""
    if not region:
        return ""
    owner = owner or bucket_owners.current_owner(bucket_name)
    held_owner = bucket_owners.owner_of_register(SCOPE, bucket_name, bucket_name)
    return region if owner is None or held_owner in ("", owner) else ""


def update_bucket(bucket: Bucket, owner: str) -> None:
    """Bring a bucket that was made, merged or renamed up to date, and its row."""
    _update([(bucket, region_named_by_hold(bucket.name, owner))])


def apply_hold(bucket_name: str, value: Hold | None) -> None:
    own_hold = _region_from_register(value, bucket_name)
    _update((bucket, own_hold) for bucket in Bucket.objects.filter(name=bucket_name))


def update_buckets() -> None:
    """Bring the rows of all buckets up to date; this writes only those that change."""
    own_holds = HOLDS.read_all()
    _update(
        (one, _region_from_register(own_holds.get(one.name), one.name, one.owner))
        for one in selectors.primary_buckets()
    )


def _update(with_own_holds: Iterable[tuple[Bucket, str]]) -> None:
    reasons_of, hold_of = region_hooks.mirror_reasons(), region_hooks.mirror_holds()
    takes_all_writes = node_confirmation.is_rehearsal()
    changed: dict[tuple[str, str], list[int]] = defaultdict(list)
    for bucket, own_hold in with_own_holds:
        before = bucket.mirror_reasons, bucket.writes_held_for
        # The hold follows from the reasons.
        bucket.mirror_reasons = reasons_of(bucket)
        bucket.writes_held_for = "" if takes_all_writes else hold_of(bucket, own_hold)
        if (after := (bucket.mirror_reasons, bucket.writes_held_for)) != before:
            changed[after].append(bucket.pk)
    for values, keys in changed.items():
        for start in range(0, len(keys), UPDATE_ROWS):
            some = keys[start : start + UPDATE_ROWS]
            database.execute(_UPDATE.format(", ".join(["%s"] * len(some))), (*values, *some))
        cache.invalidate()


HOLDS = registers.Kind(SCOPE, Hold, apply=apply_hold)
