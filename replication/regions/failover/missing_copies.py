"""Describes what a new main region would lack, and what to do before a planned fail-over."""

from collections.abc import Collection

from django.conf import settings

from replication.models import CopyJob
from replication.regions.core.copy_comparison import ADVICE
from replication.regions.failover.bucket_inventory import Inventory

NAMES_SHOWN = 10


def describe_uncopied(inventory: Inventory) -> str:
    """Describe the buckets that a mirror covers and cannot copy; "" if there are none."""
    names = inventory.refused.keys() & inventory.mirrored.keys()
    if not names or inventory.mirror is None:
        return ""
    return (
        f"{inventory.mirror.region} has no copy of {_listed(names)}. "
        f"{inventory.refused[min(names)]} Or leave the bucket out of the mirror."
    )


def describe_unreadable(names: Collection[str]) -> str:
    if not names:
        return ""
    return (
        f"{settings.RS3GW_REGION} cannot read some objects of {_listed(names)}. Wait for the "
        "repair, which its overview shows, or delete the objects that no region can read."
    )


def describe_unimported(names: Collection[str]) -> str:
    """Say that an import in this region still has objects to copy into these buckets."""
    return (
        f"An import in {settings.RS3GW_REGION} has not copied all objects of {_listed(names)} yet. "
        "No region has those objects, and they are not counted here."
    )


def describe_partial(names: Collection[str], region: str) -> str:
    return (
        f"{_listed(names)} {'is' if len(names) == 1 else 'are'} copied in part: {region} lacks the "
        "objects that the rules leave out, also after a fail-over."
    )


def describe_left(job: CopyJob) -> str:
    """Describe the keys that a comparison has left different; "" if there are none."""
    if not job.left:
        return ""
    for one in job.sample:
        if advice := ADVICE.get(one["cause"]):
            return advice.format(region=job.region, bucket=one["bucket"], key=one["key"])
    return job.last_error


def _listed(names: Collection[str]) -> str:
    more = f" and {len(names) - NAMES_SHOWN:,} more" if len(names) > NAMES_SHOWN else ""
    return ", ".join(sorted(names)[:NAMES_SHOWN]) + more
