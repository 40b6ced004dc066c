"""Starts the jobs of a node's disks: when a disk fails, and when a person adds or drains one."""

from django.db.models import QuerySet

from replication.jobs import controls
from replication.jobs.turns import run_jobs
from replication.models import OPEN_STATES, HealingJob, JobKind, JobState
from rs3gw.common import clock
from rs3gw.storage import body_upkeep
from rs3gw.storage.core.disk_states import Disk, DiskUse
from rs3gw.storage.disks import body_locations, disk_changes, disk_list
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
    if contents.size_bytes > sum(disk.free_bytes for disk in others):
        raise DiskError(f"{label} cannot be drained: the other disks have too little room.")
    fields = {
        "disk": folder.id,
        "limit_bytes_per_second": limit_bytes_per_second,
        "total_bodies": contents.bodies,
        "total_bytes": contents.size_bytes,
    }
    job = controls.start_local(JobKind.UNLOAD, f"{label} is drained", author=author, fields=fields)
    disk_list.update_disk(folder.id, use=DiskUse.DRAINING)
    return job


def disk_round() -> None:
    """Start the jobs that are due, and give each a turn."""
    body_locations.index_new_disks()
    _start_refills()
    _update_uses()
    run_jobs(sorted(open_jobs(), key=lambda job: job.kind != JobKind.REFILL))


def _start_refills() -> None:
    """Start one job for each failure of a disk. A person who cancels it is not overruled."""
    for disk in disk_list.all_disks():
        if not disk.has_marker or disk.is_working or not body_locations.bodies_on(disk.id, limit=1):
            continue
        last = HealingJob.objects.filter(kind=JobKind.REFILL, disk=disk.id).order_by("-id").first()
        is_cancelled = last is not None and last.state == JobState.CANCELLED
        if last and (last.is_open or (is_cancelled and _has_ended_since(last, disk.since_ms))):
            continue
        contents = body_locations.contents_of(disk.id)
        fields = {
            "disk": disk.id,
            "total_bodies": contents.bodies,
            "total_bytes": contents.size_bytes,
        }
        reason = f"the disk {disk.path or disk.id} has failed"
        controls.start_local(JobKind.REFILL, reason[:255], fields=fields)


def _has_ended_since(job: HealingJob, since_ms: int) -> bool:
    return job.finished_at is not None and job.finished_at >= clock.from_ms(since_ms)


def _update_uses() -> None:
    """Use a disk again if its drain was cancelled, and forget one that is no longer needed."""
    for disk in disk_list.all_disks():
        if disk.use in {DiskUse.IN_USE, DiskUse.NEW, DiskUse.UNUSED}:
            continue
        is_draining = open_jobs().filter(kind=JobKind.UNLOAD, disk=disk.id).exists()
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
