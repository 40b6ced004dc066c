"""Deletes unused bodies at a chosen time, as the queue would, but without a census or a worker."""

from rs3gw.bodies.body_queue import batches
from rs3gw.storage.disks import (
    body_locations,
    disk_comparison,
    leftovers,
    location_fill,
    unused_bodies,
)
from rs3gw.storage.disks.body_folders import DATA_DIRECTORY_ID, PREFIXES
from rs3gw.storage.disks.body_references import is_referenced
from rs3gw.storage.models import BodyLocation, InlineBody


def collect(*, now, grace_seconds):
    """Take each unused body one step further; return how many are gone."""
    location_fill.finish(with_endpoint=True)
    leftovers.tidy(now=now, grace_seconds=grace_seconds)
    gone = 0
    for disk_id in body_locations.working_ids():
        names = list(BodyLocation.objects.filter(disk=disk_id).values_list("sha256", flat=True))
        if disk_id == DATA_DIRECTORY_ID:
            names += InlineBody.objects.values_list("sha256", flat=True)
        for batch in batches([name for name in names if not is_referenced(name)]):
            left = batch
            while left:
                delays = unused_bodies.delete_due(
                    disk_id, left, now=now, grace_seconds=grace_seconds
                )
                gone += list(delays.values()).count(None)
                left = [name for name in left if name not in delays]
    return gone


def compare_all():
    """Compare all directories with the table, as the scrub does."""
    for disk_id in body_locations.working_ids():
        for prefix in PREFIXES:
            disk_comparison.compare_prefix(disk_id, prefix)
