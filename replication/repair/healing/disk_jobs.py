"""Starts the jobs of a node's disks: when a disk fails, and when a person adds or drains one."""

import dataclasses

from cluster import selectors as cluster
from cluster.services import own_weight
from replication.core.failure_causes import Cause
from replication.jobs import controls
from replication.log.sending import operator_actions
from replication.models import (
    Delivery,
    DeliveryState,
    HealingItem,
    HealingJob,
    JobKind,
    JobState,
)
from replication.repair.core import plan_texts
from replication.repair.core.room_for_copies import RoomCheck
from replication.repair.healing import disk_moves, disk_owners, healing_jobs, queue_jobs
from replication.repair.healing.disk_moves import open_jobs as open_jobs
from replication.repair.placement import goal_checks
from rs3gw.bodies import body_queue
from rs3gw.bodies.body_holders import current_plan
from rs3gw.common import clock, process_state
from rs3gw.common.prepared_query import prepared_exists
from rs3gw.storage.core.disk_states import Disk, DiskUse
from rs3gw.storage.disks import body_locations, disk_changes, disk_list
from rs3gw.storage.disks.blobs import EMPTY_SHA256
from rs3gw.storage.disks.body_folders import DATA_DIRECTORY_ID, data_folder, disk_folder
from rs3gw.storage.errors import DiskError

COUNT_SECONDS_MAX = 1.0
_CANCELLED_MOVES = HealingItem.objects.filter(
    job__in=HealingJob.objects.filter(kind=JobKind.SPREAD, state=JobState.CANCELLED).values("pk")
)
_has_cancelled_moves = prepared_exists(_CANCELLED_MOVES)
_last_states: list[object] = process_state.resettable([])


def add(
    path: str,
    *,
    allow_shared: bool | None = None,
    limit_bytes_per_second: int = 0,
    author: str = "",
) -> HealingJob:
    """Add a disk, and start to move its share of the bodies to it."""
    return _start_spreading(
        disk_changes.add(path, allow_shared=allow_shared), limit_bytes_per_second, author
    )


def replace(
    name: str,
    path: str = "",
    *,
    allow_shared: bool | None = None,
    limit_bytes_per_second: int = 0,
    author: str = "",
) -> HealingJob:
    """Use a new disk in place of one that has failed or was drained, and start to fill it."""
    old = disk_changes.named(name)
    new = disk_changes.replace_disk(old, path, allow_shared=allow_shared)
    disk_moves.start_refills()
    if limit_bytes_per_second:
        open_jobs().filter(disk=old.id).update(limit_bytes_per_second=limit_bytes_per_second)
    return _start_spreading(new, limit_bytes_per_second, author)


def _start_spreading(disk: Disk, limit_bytes_per_second: int, author: str) -> HealingJob:
    """Start the job that moves a new disk's share of the files onto it."""
    # Clear the jobs' complaints now, or the admin's next page would still ask for a new disk.
    open_jobs().filter(kind=JobKind.REFILL).update(phase=0, last_error="")
    cluster.invalidate_cache()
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
    check = preview_drain(folder.id)
    if check and not check.fits:
        raise DiskError(f"{label} cannot be drained. {check.sentence} {plan_texts.CURE}")
    if not check and (figures := disk_moves.lack_of_room(folder)):
        raise DiskError(
            f"{label} cannot be drained: the other disks have too little room. {figures}"
        )
    contents = body_locations.contents_of(folder.id)
    fields = {
        "disk": folder.id,
        "limit_bytes_per_second": limit_bytes_per_second,
        "total_bodies": contents.bodies,
        "total_bytes": contents.size_bytes,
    }
    note = f". {check.sentence.rstrip('.')}" if check and check.sentence else ""
    reason = f"{label} is drained{note}"[:255]
    job = controls.start_local(JobKind.UNLOAD, reason, author=author, fields=fields)
    _mark_draining(folder.id)
    return job


def preview_drain(disk_id: str) -> RoomCheck | None:
    """Return what a drain means for the protection goal; None if that is not concerned."""
    plan = current_plan().protection
    return goal_checks.without_disk(plan, disk_id) if plan and disk_list.find(disk_id) else None


def remove(name: str) -> None:
    """Give up a drained or failed disk; raises `DiskError` if its pieces have nowhere to go."""
    disk, plan = disk_changes.named(name), current_plan().protection
    if plan and not disk.is_working and body_locations.bodies_on(disk.id, limit=1):
        check = goal_checks.check(plan)
        if not check.fits:
            label = disk.path or name
            raise DiskError(f"{label} cannot be removed. {check.sentence} {plan_texts.CURE}")
    disk_changes.remove(disk)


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


def disk_states() -> tuple[object, ...]:
    """Return what `disk_round` acts on; it changes without a commit."""
    return tuple(
        (d.id, d.use, d.state, d.since_ms, d.device, d.drives) for d in disk_list.all_disks()
    )


def disk_round() -> bool:
    """Act on changes of the disks, and keep their jobs going; return whether none is open."""
    _update_uses()
    _retry_events_without_body()
    _release_cancelled_moves()
    states = disk_states()
    if has_changed := _last_states != [states]:
        disk_owners.tend()
        # This commit wakes the census, also if it is just ending a round with the old states.
        body_queue.note_changes([EMPTY_SHA256])
        queue_jobs.retry_given_up()
        # Two disks may now share a drive. No commit wakes the task that tells the other nodes.
        own_weight.announce_if_changed()
        _last_states[:] = [states]
    if not has_changed and not open_jobs().exists():
        return True
    healing_jobs.count_round(COUNT_SECONDS_MAX)
    return not open_jobs().exists()


def _release_cancelled_moves() -> None:
    """A move without a job is taken out of the queue by the worker of its disk."""
    if _has_cancelled_moves():
        queue_jobs.adopt(_CANCELLED_MOVES, body_queue.NO_JOB)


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
