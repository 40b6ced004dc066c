"""Which folders fail together: those that share a drive or a file system are one *device*."""

from collections.abc import Iterable, Mapping, Sequence

from django.conf import settings

from rs3gw.common import process_state
from rs3gw.storage.core.disk_states import Disk, by_drive
from rs3gw.storage.core.drives import have_drive_in_common
from rs3gw.storage.disks import disk_list
from rs3gw.storage.disks.body_folders import DATA_DIRECTORY_ID, Folder, data_folder
from rs3gw.storage.disks.shared_space import space_at

# Each write asks for the numbers, so they are kept with the list of disks that they are for.
_last_numbers: dict[str, tuple[Sequence[Disk], Mapping[str, int]]] = process_state.resettable({})


def device_of(folder: Folder) -> int:
    """Return a number that is the same for working folders that fail together."""
    if folder.disk:
        return _numbers().get(folder.id, folder.disk.device)
    # A system on a RAID over all drives does not make those drives one.
    sharer = next(iter(beside_data_directory()), None)
    return _numbers().get(sharer.id, sharer.device) if sharer else 0


def file_system_of(folder: Folder) -> int:
    """Return a number that is the same for folders that draw on the same free space."""
    return (folder.disk or space_at(settings.RS3GW_DATA_DIR)).device


def by_disk() -> dict[str, int]:
    return {**_numbers(), DATA_DIRECTORY_ID: device_of(data_folder())}


def grouped(folders: Iterable[Folder]) -> dict[int, list[Folder]]:
    """Return these folders by their device, in their order."""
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
    disks, last = disk_list.all_disks(), _last_numbers.get("last")
    if last is None or last[0] is not disks:
        numbers = {disk.id: number for number, group in _numbered(disks) for disk in group}
        last = _last_numbers["last"] = disks, numbers
    return last[1]


def _numbered(disks: Sequence[Disk]) -> Iterable[tuple[int, list[Disk]]]:
    """A dead drive gets a negative number, because a new one may have taken its former number."""
    for place, group in enumerate(by_drive(disks), start=1):
        yield min((disk.device for disk in group if disk.is_working), default=-place), group
