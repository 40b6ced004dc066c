"""Which folders fail together: those on one file system are one disk."""

from collections.abc import Iterable

from django.conf import settings

from rs3gw.storage.disks import disk_list
from rs3gw.storage.disks.body_folders import DATA_DIRECTORY_ID, Folder, data_folder
from rs3gw.storage.disks.shared_space import space_at


def device_of(folder: Folder) -> int:
    if folder.disk:
        return folder.disk.device
    return space_at(str(settings.RS3GW_DATA_DIR)).device if disk_list.all_disks() else 0


def by_disk() -> dict[str, int]:
    disks = {disk.id: disk.device for disk in disk_list.all_disks()}
    return disks | {DATA_DIRECTORY_ID: device_of(data_folder())}


def one_of_each(folders: Iterable[Folder]) -> list[Folder]:
    """Return the first of these folders on each device."""
    first: dict[int, Folder] = {}
    for folder in folders:
        first.setdefault(device_of(folder), folder)
    return list(first.values())
