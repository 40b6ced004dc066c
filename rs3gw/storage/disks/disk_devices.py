"""Numbers the storage folders of this node so that folders that fail together get one number.

The terms are:

- A *folder* is a directory in which the node stores data. It is either a *disk*, which the operator
  has given to the node for objects, or the *data directory*, which has the database. For the data
  directory, `Folder.disk` is None.
- A *drive* is a piece of hardware. Several disks may be on one drive, and one may span several.
- A *device* is a group of folders that share a drive or a file system, and so fail together. Writes
  and repairs put each copy or piece of an object on a separate device.

Despite its name, the attribute `device` of a `Disk`, or of the result of `space_at`, is only the
number of a file system. This module derives its device numbers from those numbers.
"""

from collections.abc import Iterable, Mapping, Sequence

from django.conf import settings

from rs3gw.common import process_state
from rs3gw.storage.core.disk_states import Disk, by_drive
from rs3gw.storage.core.drives import have_drive_in_common
from rs3gw.storage.disks import disk_list
from rs3gw.storage.disks.body_folders import DATA_DIRECTORY_ID, Folder, data_folder
from rs3gw.storage.disks.shared_space import space_at

# A cache with the single key "last": a list of disks, and the device number of each disk in it.
# Every write needs these numbers, so they are computed only when the list changes.
_last_numbers: dict[str, tuple[Sequence[Disk], Mapping[str, int]]] = process_state.resettable({})


def device_of(folder: Folder) -> int:
    """Return a number that is equal for working folders that fail together.

    The data directory gets the number of the first disk with which it shares a drive, or else 0.
    """
    if folder.disk:
        # A disk that is not in the node's list of disks gets the number of its file system.
        return _numbers().get(folder.id, folder.disk.device)
    # This is the data directory. It may span several drives, as on a RAID. It takes the number of
    # only one of them, so that those drives still count as separate devices.
    neighbours = beside_data_directory()
    if not neighbours:
        return 0
    first_neighbour = neighbours[0]
    return _numbers().get(first_neighbour.id, first_neighbour.device)


def file_system_of(folder: Folder) -> int:
    """Return a number that is equal for folders that use the same free space."""
    if folder.disk:
        return folder.disk.device
    return space_at(settings.RS3GW_DATA_DIR).device


def by_disk() -> dict[str, int]:
    """Return the device number of each disk and of the data directory, by the folder's ID."""
    return {**_numbers(), DATA_DIRECTORY_ID: device_of(data_folder())}


def grouped(folders: Iterable[Folder]) -> dict[int, list[Folder]]:
    """Group folders by their device number, and keep their order within each group."""
    groups: dict[int, list[Folder]] = {}
    for folder in folders:
        groups.setdefault(device_of(folder), []).append(folder)
    return groups


def beside_data_directory() -> list[Disk]:
    """Return the working disks that share a drive or a file system with the data directory."""
    working = [disk for disk in disk_list.all_disks() if disk.is_working]
    if not working:
        return []
    data_space = space_at(settings.RS3GW_DATA_DIR)
    return [
        disk
        for disk in working
        if disk.device == data_space.device or have_drive_in_common(disk.drives, data_space.drives)
    ]


def _numbers() -> Mapping[str, int]:
    """Return the device number of each disk, by the disk's ID."""
    disks = disk_list.all_disks()
    if cached := _last_numbers.get("last"):
        cached_disks, cached_numbers = cached
        # `all_disks` returns the very same tuple until the list changes.
        if cached_disks is disks:
            return cached_numbers
    numbers = {disk.id: number for number, group in _numbered(disks) for disk in group}
    _last_numbers["last"] = disks, numbers
    return numbers


def _numbered(disks: Sequence[Disk]) -> Iterable[tuple[int, list[Disk]]]:
    """Yield each group of disks that fail together, as a pair of its device number and its disks.

    The number is the lowest file system number of the group's working disks. A group without a
    working disk gets a negative number, because a new drive may have taken its former number.
    """
    for position, group in enumerate(by_drive(disks), start=1):
        file_system_numbers = [disk.device for disk in group if disk.is_working]
        yield min(file_system_numbers, default=-position), group
