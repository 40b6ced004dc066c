"""Keeps room for the index on spare drives, where the data directory is one of the node's disks.

Such a node has nowhere else to recover its index when that disk dies. The spare drives are those
with a backup of the index, because only they also have the node's key. Their room for the index
counts as used in `Disk.free_bytes`, so placement, reports and alerts need not know of it.
"""

from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path

from django.conf import settings
from django.db import connection

from rs3gw.storage.core import room_for_index
from rs3gw.storage.core.disk_states import MARKER_NAME, Disk, DiskUse
from rs3gw.storage.disks import disk_devices, disk_list, disk_reserve


def keep_room(chosen: Sequence[Disk]) -> list[Disk]:
    """Let the room on these disks follow the size of the index, and give it up on all others.

    Returns:
        The chosen disks as they are listed now.
    """
    disk_ids = [disk.id for disk in chosen]
    spare = {disk.device for disk in _other_drives() if disk.id in disk_ids}
    size_bytes = disk_reserve.index_bytes() if spare else 0

    def renewed(disk: Disk) -> Disk:
        kept_bytes = 0
        if disk.is_working and disk.device in spare:
            usable_bytes = disk.total_bytes - disk_reserve.reserve_bytes(disk.total_bytes)
            kept_bytes = room_for_index.next_kept_bytes(disk.kept_bytes, size_bytes, usable_bytes)
        free_bytes = max(0, disk.free_bytes - max(0, kept_bytes - disk.kept_bytes))
        return replace(disk, kept_bytes=kept_bytes, free_bytes=free_bytes)

    if any(renewed(disk) != disk for disk in disk_list.all_disks()):
        disk_list.update(lambda disks: map(renewed, disks))
    return list(filter(None, map(disk_list.find, disk_ids)))


def successor() -> Disk | None:
    """Return a drive with ample room for the index and its backup, if no spare drive has room."""
    if disk_reserve.may_index_grow():
        return None
    needed_bytes = 2 * max(disk.kept_bytes for disk in disk_list.all_disks())
    roomy = [
        disk
        for disk in _other_drives()
        if disk.use == DiskUse.IN_USE
        and disk.free_bytes > needed_bytes + disk_reserve.reserve_bytes(disk.total_bytes)
    ]
    return max(roomy, key=lambda disk: disk.free_bytes, default=None)


def _other_drives() -> list[Disk]:
    """Return the working disks that outlive the index; none unless the index is on a disk."""
    if connection.vendor != "sqlite" or not Path(settings.RS3GW_DATA_DIR, MARKER_NAME).exists():
        return []
    beside_index = disk_devices.beside_data_directory()
    return [disk for disk in disk_list.all_disks() if disk.is_working and disk not in beside_index]
