"""Notices that the folder for a new disk is only the empty place where it is to be mounted."""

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

SAME_SIZE_TOLERANCE = 0.01


def require_mounted(path: str, old: Disk | None, *, allow_shared: bool | None) -> None:
    """Raise `DiskNotMounted` if a new folder is on a file system that has another purpose.

    Args:
        old: The disk that the folder replaces.
        allow_shared: A person's answer. None stands for a script that does not know the question.
            It may still give a node its first disk, or one more folder beside the system.
    """
    if allow_shared:
        return
    found = disk_probes.probe_path(path)
    if found.marker or found.state not in WORKING_STATES or (old and _was_there(old, found)):
        return
    disks = [disk for disk in disk_list.all_disks() if disk.has_marker]
    working = [disk for disk in disks if disk.is_working]
    sharers = [disk for disk in working if _is_same(disk, found)]
    owner = _system_owner(found)
    has_plain_folders = len(sharers) > 1 or bool(sharers and owner)
    if old is None and has_plain_folders and (sharers == working or allow_shared is None):
        return
    if not disks and allow_shared is None:
        return
    if not owner and sharers:
        owner = f"the disk {sharers[0].path}"
    if owner := owner or _folder_of_mount_points(path, found, working):
        raise DiskNotMounted(
            f"{path} is on the same file system as {owner}, so the new disk is probably not "
            "mounted. Mount it there first: a later mount would hide the node's files."
        )


def _was_there(old: Disk, found: Probe) -> bool:
    """After a reboot, another file system may have the number of a dead one, but not its size."""
    has_same_size = math.isclose(old.total_bytes, found.total_bytes, rel_tol=SAME_SIZE_TOLERANCE)
    # A ZFS dataset is known by its name, and its size changes as others fill the pool.
    return old.has_marker and _is_same(old, found) and (has_same_size or bool(old.dataset))


def _is_same(one: Disk | Space, found: Probe) -> bool:
    return (one.device, one.dataset) == (found.device, found.dataset)


def _system_owner(found: Probe) -> str:
    places = {"the operating system": Path("/"), "the data directory": settings.RS3GW_DATA_DIR}
    return next((name for name, path in places.items() if _is_same(space_at(path), found)), "")


def _folder_of_mount_points(path: str, found: Probe, working: list[Disk]) -> str:
    """Return a folder such as /srv, if `path` is on its file system and disks are mounted in it."""
    above_disks = {parent for disk in working for parent in Path(disk.path).parents}
    if common := next((parent for parent in Path(path).parents if parent in above_disks), None):
        with suppress(OSError):
            space = disk_folder(disk_probes.new_disk(path)).run(partial(space_at, common))
            return str(common) if _is_same(space, found) else ""
    return ""
