"""Refuses writes to a bucket in this region while another region is its main region.

A hold is a register under the bucket's name, and applies to the buckets of the account that had the
name then. The buckets of a mirror need none: their hold follows from the mirror. Every write needs
the result, so the bucket's row has it: `Bucket.writes_held_for`. Changes that arrive from other
regions are not refused.
"""

from collections import defaultdict
from collections.abc import Callable

from replication.log import bucket_owners, region_hooks, registers
from rs3gw.common import cache, database
from rs3gw.storage import selectors
from rs3gw.storage.models import Bucket

SCOPE = "write-hold"
HoldOf = Callable[[Bucket, str], str]
UPDATE_ROWS = 900
_SET_HOLD = (
    "UPDATE storage_bucket SET writes_held_for = %s, settings_revision = settings_revision + 1 "
    "WHERE id IN ({})"
)


def region_named_by_hold(bucket_name: str, owner: str | None = None) -> str:
    """Return the region that a bucket's own hold names; "" if it has none.

    Args:
        owner: The owner of the bucket; by default of the one that has the name now.
    """
    return _region_from_register(registers.read(SCOPE, bucket_name), bucket_name, owner)


def _region_from_register(
    value: registers.Value, bucket_name: str, owner: str | None = None
) -> str:
    region = str((value or {}).get("region", ""))
    if not region:
        return ""
    owner = owner or bucket_owners.current_owner(bucket_name)
    held_owner = bucket_owners.owner_of_register(SCOPE, bucket_name, bucket_name)
    return region if owner is None or held_owner in ("", owner) else ""


def effective_hold_region(bucket: Bucket, owner: str) -> str:
    """Return the region that accepts a bucket's writes instead of this one; "" if none does."""
    return region_hooks.mirror_holds()(bucket, region_named_by_hold(bucket.name, owner))


def apply_hold(bucket_name: str, value: registers.Value) -> None:
    own_hold, hold_of = _region_from_register(value, bucket_name), region_hooks.mirror_holds()
    for bucket in Bucket.objects.filter(name=bucket_name):
        _set_write_hold([bucket.pk], hold_of(bucket, own_hold))


def update_buckets() -> None:
    """Bring the rows of all buckets up to date; this writes only those that change."""
    hold_of, own_holds = region_hooks.mirror_holds(), registers.read_all([SCOPE])
    changed: dict[str, list[int]] = defaultdict(list)
    for bucket in selectors.primary_buckets():
        own_hold = _region_from_register(own_holds.get(bucket.name), bucket.name, bucket.owner)
        if (region := hold_of(bucket, own_hold)) != bucket.writes_held_for:
            changed[region].append(bucket.pk)
    for region, keys in changed.items():
        for start in range(0, len(keys), UPDATE_ROWS):
            _set_write_hold(keys[start : start + UPDATE_ROWS], region)


def _set_write_hold(keys: list[int], region: str) -> None:
    database.execute(_SET_HOLD.format(", ".join(["%s"] * len(keys))), (region, *keys))
    cache.invalidate()
