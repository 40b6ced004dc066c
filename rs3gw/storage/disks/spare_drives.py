"""Keeps space free on spare drives, so that the index can be recovered if its own drive dies.

The index is the node's SQLite database of objects, in its data directory. This module applies when
the data directory is also one of the node's storage disks. Such a node has no separate system drive
on which it could recover the index.

A *disk* is a folder in which the node stores objects, its `device` is the number of its file
system, and a *drive* is the hardware under it. Each disk also has a general *reserve* that stays
free, which is separate from the space kept here.

The *spare* drives are the other drives that have a backup of the index. Only they can recover it,
because only they also have the node's secret key. The space that they keep (`Disk.kept_bytes`)
counts as used in `Disk.free_bytes`, so placement, reports and alerts need not know about it.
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
    """Adjust the space that these disks keep to the index's size, and free it on all other disks.

    Args:
        chosen: The disks that have a backup of the index.

    Returns:
        The chosen disks, with their updated figures.
    """
    disk_ids = [disk.id for disk in chosen]
    spare_devices = {disk.device for disk in _other_drives() if disk.id in disk_ids}
    index_bytes = disk_reserve.index_bytes() if spare_devices else 0

    def renewed(disk: Disk) -> Disk:
        """Return a disk with its new `kept_bytes`, and with `free_bytes` reduced by any growth."""
        kept_bytes = 0
        if disk.is_working and disk.device in spare_devices:
            usable_bytes = disk.total_bytes - disk_reserve.reserve_bytes(disk.total_bytes)
            # The amount follows the index's size in steps. It is 0 if the disk is too small for it.
            kept_bytes = room_for_index.next_kept_bytes(disk.kept_bytes, index_bytes, usable_bytes)
        # Space that is no longer kept shows as free only when the disk is next measured.
        growth_bytes = max(0, kept_bytes - disk.kept_bytes)
        free_bytes = max(0, disk.free_bytes - growth_bytes)
        return replace(disk, kept_bytes=kept_bytes, free_bytes=free_bytes)

    if any(renewed(disk) != disk for disk in disk_list.all_disks()):
        disk_list.update(lambda disks: map(renewed, disks))
    updated = [disk_list.find(disk_id) for disk_id in disk_ids]
    return [disk for disk in updated if disk is not None]


def successor() -> Disk | None:
    """Return the disk that should become a spare drive, because all present ones are too full.

    That is the emptiest disk with space for both the index and its backup. Return None if there is
    no such disk, or if a present spare drive still has space.
    """
    # The index may grow while a spare drive has space for it, or if there is no spare drive at all.
    if disk_reserve.may_index_grow():
        return None
    # What a spare drive keeps is enough for the index. Its backup needs as much again.
    needed_bytes = 2 * max(disk.kept_bytes for disk in disk_list.all_disks())
    roomy = [
        disk
        for disk in _other_drives()
        if disk.use == DiskUse.IN_USE
        and disk.free_bytes > needed_bytes + disk_reserve.reserve_bytes(disk.total_bytes)
    ]
    return max(roomy, key=lambda disk: disk.free_bytes, default=None)


def _other_drives() -> list[Disk]:
    """Return the working disks that do not share a drive with the index.

    The list is empty unless the index is an SQLite database on one of the node's storage disks.
    """
    # Every storage disk has a marker file in its top folder.
    if connection.vendor != "sqlite" or not Path(settings.RS3GW_DATA_DIR, MARKER_NAME).exists():
        return []
    on_index_drive = disk_devices.beside_data_directory()
    return [
        disk for disk in disk_list.all_disks() if disk.is_working and disk not in on_index_drive
    ]
