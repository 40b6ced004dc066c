"""Starts the jobs of a node's disks: when a disk fails, and when a person adds or drains one."""

import dataclasses

from django.db.models import QuerySet

from replication.core.failure_causes import Cause
from replication.jobs import controls
from replication.jobs.turns import run_jobs
from replication.log.sending import operator_actions
from replication.models import OPEN_STATES, Delivery, DeliveryState, HealingJob, JobKind, JobState
from rs3gw.common import clock
from rs3gw.storage.core.disk_states import Disk, DiskUse, space_of
from rs3gw.storage.disks import body_locations, body_upkeep, disk_changes, disk_list
from rs3gw.storage.disks.body_folders import DATA_DIRECTORY_ID, data_folder, disk_folder
from rs3gw.storage.errors import DiskError

DISK_KINDS = (JobKind.REFILL, JobKind.UNLOAD, JobKind.SPREAD)


def open_jobs() -> QuerySet[HealingJob]:
    return HealingJob.objects.filter(kind__in=DISK_KINDS, state__in=OPEN_STATES).order_by("id")


def add(path: str, *, limit_bytes_per_second: int = 0, author: str = "") -> HealingJob:
    """Add a disk, and start to move its share of the bodies to it."""
    return _start_spreading(disk_changes.add(path), limit_bytes_per_second, author)


def replace(
    name: str, path: str = "", *, limit_bytes_per_second: int = 0, author: str = ""
) -> HealingJob:
    """Use a new disk in place of one that has failed or was drained, and start to fill it."""
    old = disk_changes.named(name)
    new = disk_changes.replace_disk(old, path)
    _start_refills()
    if limit_bytes_per_second:
        open_jobs().filter(disk=old.id).update(limit_bytes_per_second=limit_bytes_per_second)
    return _start_spreading(new, limit_bytes_per_second, author)


def _start_spreading(disk: Disk, limit_bytes_per_second: int, author: str) -> HealingJob:
    fields = {"disk": disk.id, "limit_bytes_per_second": limit_bytes_per_second}
    return controls.start_local(
        JobKind.SPREAD, f"{disk.path} was added", author=author, fields=fields
    )


def drain(name: str, *, limit_bytes_per_second: int = 0, author: str = "") -> HealingJob:
    """Start to move all bodies from a disk, or from the data directory, to the other disks.

    Raises:
        DiskError: It has failed, or the other disks have too little room.
    """
    folder = data_folder() if name == DATA_DIRECTORY_ID else disk_folder(disk_changes.named(name))
    label = "The data directory" if folder.disk is None else folder.disk.path or name
    if not folder.is_working:
        raise DiskError(f"{label} has failed, so its objects are copied again without a drain.")
    others = [d for d in disk_list.all_disks() if d.takes_writes and d.id != folder.id]
    if not others:
        raise DiskError(f"{label} cannot be drained: no other disk takes writes. Add one first.")
    contents = body_upkeep.contents_of(folder)
    # A move within one file system frees what it takes.
    is_shared = folder.disk and any(disk.device == folder.disk.device for disk in others)
    if not is_shared and contents.size_bytes > space_of(others)[0]:
        raise DiskError(f"{label} cannot be drained: the other disks have too little room.")
    fields = {
        "disk": folder.id,
        "limit_bytes_per_second": limit_bytes_per_second,
        "total_bodies": contents.bodies,
        "total_bytes": contents.size_bytes,
    }
    job = controls.start_local(JobKind.UNLOAD, f"{label} is drained", author=author, fields=fields)
    _mark_draining(folder.id)
    return job


def _mark_draining(disk_id: str) -> None:
    """The worker may have drained an empty disk already."""
    disk_list.update(
        lambda disks: [
            dataclasses.replace(disk, use=DiskUse.DRAINING)
            if (disk.id, disk.use) == (disk_id, DiskUse.IN_USE)
            else disk
            for disk in disks
        ]
    )


def disk_round() -> None:
    """Start the jobs that are due, and give each a turn."""
    _start_refills()
    _update_uses()
    _retry_events_without_body()
    for job in sorted(open_jobs(), key=lambda job: job.kind != JobKind.REFILL):
        run_jobs([job])
        # If a disk has failed meanwhile, the other jobs wait for its refill.
        _start_refills()


def _retry_events_without_body() -> None:
    """Send the events that were parked for a missing body again, once a disk has returned."""
    returns_ms = [disk.since_ms for disk in disk_list.all_disks() if disk.is_working]
    parked = Delivery.objects.filter(
        state=DeliveryState.PARKED,
        cause=Cause.BODY_MISSING.value,
        settled_at__lt=clock.from_ms(min(clock.now_ms(), max(returns_ms, default=0))),
    )
    if parked.exists():
        operator_actions.retry_all(parked)


def _start_refills() -> None:
    """Start one job for each failure of a disk. A person who cancels it is not overruled."""
    for disk in disk_list.all_disks():
        if not disk.has_marker or disk.is_working or not body_locations.bodies_on(disk.id, limit=1):
            continue
        if open_jobs().filter(kind=JobKind.REFILL, disk=disk.id).exists():
            continue
        if is_refill_cancelled(disk):
            continue
        contents = body_locations.contents_of(disk.id)
        fields = {
            "disk": disk.id,
            "total_bodies": contents.bodies,
            "total_bytes": contents.size_bytes,
        }
        reason = f"the disk {disk.path or disk.id} has failed"
        controls.start_local(JobKind.REFILL, reason[:255], fields=fields)


def is_refill_cancelled(disk: Disk) -> bool:
    """Return whether a person has cancelled the refill of a disk since its state last changed."""
    jobs = HealingJob.objects.filter(kind=JobKind.REFILL, disk=disk.id, state=JobState.CANCELLED)
    return jobs.filter(finished_at__gte=clock.from_ms(disk.since_ms)).exists()


def _update_uses() -> None:
    """Use a disk again if its drain was cancelled, and forget one that is no longer needed."""
    # In this order, a disk that is marked as draining just now has its job.
    disks = disk_list.all_disks()
    draining = set(open_jobs().filter(kind=JobKind.UNLOAD).values_list("disk", flat=True))
    for disk in disks:
        is_draining = disk.id in draining
        if disk.use == DiskUse.IN_USE and is_draining:
            _mark_draining(disk.id)
        if disk.use in {DiskUse.IN_USE, DiskUse.NEW, DiskUse.UNUSED}:
            continue
        is_empty = not body_locations.bodies_on(disk.id, limit=1)
        if disk.use == DiskUse.DRAINING and not is_draining:
            disk_list.update_disk(disk.id, use=DiskUse.IN_USE)
        elif disk.use == DiskUse.DRAINED and not is_empty and not is_draining:
            # An upload that was under way has ended just as the drain did.
            disk_list.update_disk(disk.id, use=DiskUse.DRAINING)
            reason = f"{disk.path} is drained"[:255]
            controls.start_local(JobKind.UNLOAD, reason, fields={"disk": disk.id})
        elif disk.use == DiskUse.REPLACED and is_empty:
            disk_list.forget(disk.id)
