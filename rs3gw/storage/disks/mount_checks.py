"""Refuses a new disk whose folder seems to be an empty mount point with nothing mounted.

An operator adds a disk to a node by giving the path of a folder. If the drive is not mounted there
yet, the node would fill the file system above the folder, and a later mount would hide its files.
`disk_changes` therefore calls `require_mounted` before it uses a folder. A *marker* is the small
file that identifies a folder as a disk of rs3gw.

A *plain folder* is a disk that is deliberately just a directory on a shared file system, without a
mount of its own. A `Probe` is the result of examining a folder: its marker, its state and its file
system.
"""

import math
from contextlib import suppress
from functools import partial
from pathlib import Path

from django.conf import settings

from rs3gw.storage.core.disk_states import WORKING_STATES, Disk, Probe
from rs3gw.storage.disks import disk_list, disk_probes
from rs3gw.storage.disks.body_folders import disk_folder
from rs3gw.storage.disks.shared_space import Space, space_at
from rs3gw.storage.errors import DiskNotMounted

# By which fraction two measurements of the same file system's size may differ.
SAME_SIZE_TOLERANCE = 0.01


def require_mounted(path: str, old: Disk | None, *, allow_shared: bool | None) -> None:
    """Raise `DiskNotMounted` if a new folder is on a file system that has another purpose.

    That is the file system of the operating system, of the data directory, of another disk, or of
    the folder in which other disks are mounted. A folder passes if it has a marker, if it is on the
    file system of the disk that it replaces, or if the node's disks are evidently all plain folders
    on this file system.

    Args:
        old: The disk that the folder replaces, if any.
        allow_shared: True if the operator wants the folder in any case, and False if not. None
            comes from scripts that were written before this option existed. They may still give a
            node its first disk, or add a folder where the node already has plain folders.
    """
    if allow_shared:
        return
    found = disk_probes.probe_path(path)
    if found.marker or found.state not in WORKING_STATES or (old and _was_there(old, found)):
        return
    disks = [disk for disk in disk_list.all_disks() if disk.has_marker]
    working = [disk for disk in disks if disk.is_working]
    # The node's disks on the same file system as the new folder.
    sharers = [disk for disk in working if _is_same(disk, found)]
    owner = _system_owner(found)
    # The node evidently uses plain folders if two of its disks share this file system, or if one
    # disk shares it with the operating system or the data directory.
    has_plain_folders = len(sharers) > 1 or bool(sharers and owner)
    if old is None and has_plain_folders and (sharers == working or allow_shared is None):
        return
    if not disks and allow_shared is None:
        # A script from before the option gives the node its first disk.
        return
    # Find out what else uses the file system. If nothing does, the folder has a mount of its own.
    if not owner and sharers:
        owner = f"the disk {sharers[0].path}"
    if not owner:
        owner = _folder_of_mount_points(path, found, working)
    if owner:
        raise DiskNotMounted(
            f"{path} is on the same file system as {owner}, so the new disk is probably not "
            "mounted. Mount it there first: a later mount would hide the node's files."
        )


def _was_there(old: Disk, found: Probe) -> bool:
    """Return whether the probed folder is on the same file system as the disk that it replaces.

    The size is compared too, because after a reboot another file system may have the device number
    of a dead one.
    """
    has_same_size = math.isclose(old.total_bytes, found.total_bytes, rel_tol=SAME_SIZE_TOLERANCE)
    # A ZFS dataset is known by its name, and its size changes as others fill the pool.
    return old.has_marker and _is_same(old, found) and (has_same_size or bool(old.dataset))


def _is_same(one: Disk | Space, found: Probe) -> bool:
    """Return whether a disk or a folder is on the same file system as the probed folder."""
    return (one.device, one.dataset) == (found.device, found.dataset)


def _system_owner(found: Probe) -> str:
    """Return "the operating system" or "the data directory" if the folder shares its file system.

    Return "" if the probed folder shares a file system with neither.
    """
    places = {"the operating system": Path("/"), "the data directory": settings.RS3GW_DATA_DIR}
    return next((name for name, path in places.items() if _is_same(space_at(path), found)), "")


def _folder_of_mount_points(path: str, found: Probe, working: list[Disk]) -> str:
    """Return the folder in which other disks are mounted, if `path` is on its file system.

    For example, with disks at /srv/a and /srv/b, an unmounted /srv/c gives "/srv". Otherwise the
    result is "".
    """
    above_disks = {parent for disk in working for parent in Path(disk.path).parents}
    if common := next((parent for parent in Path(path).parents if parent in above_disks), None):
        with suppress(OSError):
            # `run` calls the function with a time limit, because the file system may hang.
            space = disk_folder(disk_probes.new_disk(path)).run(partial(space_at, common))
            return str(common) if _is_same(space, found) else ""
    return ""
