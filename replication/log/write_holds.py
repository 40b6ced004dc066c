"""Holds the writes to a bucket in this region while another region is its main site.

A hold is a register under the bucket's name. Every write needs it, so the bucket's row has a copy:
`Bucket.writes_held_for`. Changes that arrive from other regions are not held.
"""

from django.db.models import F

from replication.log import registers
from rs3gw.storage.models import Bucket

SCOPE = "write-hold"


def held_for(bucket_name: str) -> str:
    """Return the region that takes a bucket's writes instead of this one; "" if none does."""
    return str((registers.read(SCOPE, bucket_name) or {}).get("region", ""))


def apply_hold(bucket_name: str, value: registers.Value) -> None:
    Bucket.objects.filter(name=bucket_name).update(
        writes_held_for=(value or {}).get("region", ""),
        settings_revision=F("settings_revision") + 1,
    )
