"""Refuses writes to a bucket in this region while another region is its main site.

A hold is a register under the bucket's name, and applies to the buckets of the account that had the
name then. Every write needs it, so the bucket's row has a copy: `Bucket.writes_held_for`. Changes
that arrive from other regions are not held.
"""

from django.db.models import F

from replication.log import bucket_owners, registers
from rs3gw.storage.models import Bucket

SCOPE = "write-hold"


def holding_region(bucket_name: str, owner: str | None = None) -> str:
    """Return the region that accepts a bucket's writes instead of this one; "" if none does.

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


def apply_hold(bucket_name: str, value: registers.Value) -> None:
    Bucket.objects.filter(name=bucket_name).update(
        writes_held_for=_region_from_register(value, bucket_name),
        settings_revision=F("settings_revision") + 1,
    )
