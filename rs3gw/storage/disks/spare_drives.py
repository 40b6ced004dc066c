"""Keeps space free on other drives, so that the index can be recovered if its own drive dies.

The *index* is the node's SQLite database of objects, in the node's data directory. A *disk* is a
folder in which the node stores objects, and a *drive* is the hardware under that folder. This
module applies when the data directory is itself one of the disks. The node then has no separate
system drive, and would have to recover the index on a drive that objects may have filled.

A *spare drive* is therefore not an unused drive. It is another of the node's drives that has a
backup of the index, and keeps enough space free to restore that backup. Only such a drive can
recover the index, because only it also has the node's secret key. The task that maintains those
backups (`rs3gw.backup.on_disks.copy_upkeep`) calls the functions here.

The space is recorded in `Disk.kept_bytes`. It counts as used in `Disk.free_bytes`, so placement,
reports and alerts need not know about it. The *reserve* is something else: general space that stays
free on every disk.
"""

from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path

from django.conf import settings
from django.db import connection

from rs3gw.common import path_checks
from rs3gw.storage.core import room_for_index
from rs3gw.storage.core.disk_states import MARKER_NAME, Disk, DiskUse
from rs3gw.storage.disks import disk_devices, disk_list, disk_reserve


def keep_room(chosen: Sequence[Disk]) -> list[Disk]:
    """Make the chosen disks keep space for the index at its present size, and release other disks.

    A chosen disk keeps no space if it shares a drive with the index. The new amounts are saved in
    the node's list of disks.

    Args:
        chosen: The disks that are to have a backup of the index. If empty, no disk keeps any space.

    Returns:
        The chosen disks, with their updated `kept_bytes` and `free_bytes`.
    """
    disk_ids = [disk.id for disk in chosen]
    # A `device` identifies a file system. Disks on one file system share their free space, so all
    # of them keep the space if one of them is chosen.
    spare_devices = {disk.device for disk in _disks_on_other_drives() if disk.id in disk_ids}
    index_bytes = disk_reserve.index_bytes() if spare_devices else 0

    def renewed(disk: Disk) -> Disk:
        """Return a disk with its new `kept_bytes`, and with `free_bytes` reduced by any growth."""
        kept_bytes = 0
        if disk.is_working and disk.device in spare_devices:
            usable_bytes = disk.total_bytes - disk_reserve.reserve_bytes(disk.total_bytes)
            # The amount is somewhat more than the index's size, and ignores small changes of that
            # size. The amount is 0 if the index would not fit even on the empty disk.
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
    """Return the disk that should become a spare drive if all present spare drives are too full.

    That is the disk with the most free space, provided that both the index and its backup fit
    there. Return None if there is no such disk, or if no new spare drive is needed.
    """
    # This is True if some spare drive still has space for the index, or if no disk keeps any space.
    if disk_reserve.may_index_grow():
        return None
    # What a spare drive keeps is enough for the index. Its backup needs as much again.
    needed_bytes = 2 * max(disk.kept_bytes for disk in disk_list.all_disks())
    roomy = [
        disk
        for disk in _disks_on_other_drives()
        if disk.use == DiskUse.IN_USE
        and disk.free_bytes > needed_bytes + disk_reserve.reserve_bytes(disk.total_bytes)
    ]
    return max(roomy, key=lambda disk: disk.free_bytes, default=None)


def _disks_on_other_drives() -> list[Disk]:
    """Return the working disks that do not share a drive with the index.

    The list is empty unless the index is an SQLite database on one of the node's storage disks.
    """
    # Every disk has a marker file in its top folder, so this tells if the data directory is a disk.
    marker = Path(settings.RS3GW_DATA_DIR, MARKER_NAME)
    if connection.vendor != "sqlite" or not path_checks.exists(marker):
        return []
    on_index_drive = disk_devices.beside_data_directory()
    return [
        disk for disk in disk_list.all_disks() if disk.is_working and disk not in on_index_drive
    ]
