"""Numbers the storage folders of this node so that folders that fail together get one number.

Each *disk* of a node is a folder, and so is its data directory, which has the database. Folders
that share a physical drive or a file system form one *device*. Writes and repairs put each copy or
piece of an object on a separate device.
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
        return _numbers().get(folder.id, folder.disk.device)
    # This is the data directory. It may span several drives, as on a RAID. It takes the number of
    # only one of them, so that those drives still count as separate devices.
    sharer = next(iter(beside_data_directory()), None)
    return _numbers().get(sharer.id, sharer.device) if sharer else 0


def file_system_of(folder: Folder) -> int:
    """Return a number that is equal for folders that use the same free space."""
    return (folder.disk or space_at(settings.RS3GW_DATA_DIR)).device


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
    if not (working := [disk for disk in disk_list.all_disks() if disk.is_working]):
        return []
    data = space_at(settings.RS3GW_DATA_DIR)
    return [
        disk
        for disk in working
        if disk.device == data.device or have_drive_in_common(disk.drives, data.drives)
    ]


def _numbers() -> Mapping[str, int]:
    """Return the device number of each disk, by the disk's ID."""
    disks, last = disk_list.all_disks(), _last_numbers.get("last")
    if last is None or last[0] is not disks:
        numbers = {disk.id: number for number, group in _numbered(disks) for disk in group}
        last = _last_numbers["last"] = disks, numbers
    return last[1]


def _numbered(disks: Sequence[Disk]) -> Iterable[tuple[int, list[Disk]]]:
    """Yield each group of disks that share a drive, together with the group's device number.

    The number is the lowest of the kernel's device numbers of the group's working disks. A dead
    drive gets a negative number, because a new drive may have taken its former number.
    """
    for place, group in enumerate(by_drive(disks), start=1):
        yield min((disk.device for disk in group if disk.is_working), default=-place), group
