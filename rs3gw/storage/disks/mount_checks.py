"""Refuses a new disk whose folder seems to be an empty mount point with nothing mounted.

An operator adds a disk to a node by giving the path of a folder. If the drive is not mounted there
yet, the node would fill the file system above the folder, and a later mount would hide its files.
`disk_changes` therefore calls `require_mounted` before it uses a folder.

The check cannot simply demand a mount point, because some nodes use *plain folders* on purpose:
disks that are just directories on a shared file system. For example:

- A node has drives mounted at /srv/a and /srv/b. A new /srv/c on the root file system is refused.
- A node's disks /srv/a and /srv/b are plain folders on the root file system. There /srv/c passes.

A *marker* is the small file that identifies a folder as a disk of rs3gw. A `Probe` is the result of
examining a folder: its marker, its state and its file system.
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

# The fraction by which two measurements of the same file system's size may differ.
SAME_SIZE_TOLERANCE = 0.01


def require_mounted(path: str, old: Disk | None, *, allow_shared: bool | None) -> None:
    """Raise `DiskNotMounted` if a new folder is on a file system that has another purpose.

    A file system has another purpose if it holds the operating system, the data directory (which
    has the node's database), another disk, or the mount points of other disks. The folder passes
    nevertheless in these cases:

    - The folder replaces a disk on the same file system.
    - The folder is an additional disk on a file system where the node has plain folders already.
      The strict check also demands that all working disks are on that file system.
    - The folder is the node's first disk, and the check is lenient.

    Args:
        old: The disk that the folder replaces; None for an additional disk.
        allow_shared: The operator's option to accept a shared file system. True skips the check,
            and False applies the strict check. None, for a request that omits the option, applies
            the lenient check, so that scripts which do not know the option keep working.
    """
    if allow_shared:
        return
    probe = disk_probes.probe_path(path)
    # A folder with a marker is a disk already. A folder that does not work is not judged here.
    if probe.marker or probe.state not in WORKING_STATES:
        return
    # A replacement may stay on the file system of the disk that it replaces.
    if old and _is_on_file_system_of(old, probe):
        return
    is_lenient = allow_shared is None
    # A disk has no marker until the node has begun to use it.
    used_disks = [disk for disk in disk_list.all_disks() if disk.has_marker]
    working_disks = [disk for disk in used_disks if disk.is_working]
    disks_here = [disk for disk in working_disks if _shares_file_system(disk, probe)]
    # What else uses the folder's file system, in words for the error; "" if nothing does so far.
    other_use = _system_use(probe)

    # A node that uses plain folders may add another one. It evidently uses them if two of its disks
    # share this file system, or if one disk shares it with the system or the data directory.
    has_plain_folders = len(disks_here) > 1 or bool(disks_here and other_use)
    adds_plain_folder = old is None and has_plain_folders
    are_all_disks_here = disks_here == working_disks
    if adds_plain_folder and (are_all_disks_here or is_lenient):
        return

    is_first_disk = not used_disks
    if is_first_disk and is_lenient:
        return

    # No exception applies, so any other use of the file system refuses the folder.
    if not other_use and disks_here:
        other_use = f"the disk {disks_here[0].path}"
    if not other_use:
        other_use = _folder_of_mount_points(path, probe, working_disks)
    if other_use:
        raise DiskNotMounted(
            f"{path} is on the same file system as {other_use}, so the new disk is probably not "
            "mounted. Mount it there first: a later mount would hide the node's files."
        )


def _is_on_file_system_of(old: Disk, probe: Probe) -> bool:
    """Return whether the probed folder is on the same file system as the disk that it replaces.

    The size is compared too, because after a reboot another file system may have the device number
    of a dead one.
    """
    has_same_size = math.isclose(old.total_bytes, probe.total_bytes, rel_tol=SAME_SIZE_TOLERANCE)
    # On ZFS (`dataset` is not 0) the size is ignored. The dataset's number is proof enough, and a
    # dataset's size changes as other datasets fill the pool.
    is_size_plausible = has_same_size or bool(old.dataset)
    return old.has_marker and _shares_file_system(old, probe) and is_size_plausible


def _shares_file_system(place: Disk | Space, probe: Probe) -> bool:
    """Return whether a disk or a folder is on the same file system as the probed folder.

    A file system is identified by its `device` number and, on ZFS, by the number of its `dataset`,
    which is 0 elsewhere. A `Space`, which `space_at(path)` returns, has both for any folder.
    """
    return (place.device, place.dataset) == (probe.device, probe.dataset)


def _system_use(probe: Probe) -> str:
    """Return the name of the system location that is on the probed folder's file system.

    The result is "the operating system", "the data directory", or "" if neither is there.
    """
    places = {"the operating system": Path("/"), "the data directory": settings.RS3GW_DATA_DIR}
    for name, path in places.items():
        if _shares_file_system(space_at(path), probe):
            return name
    return ""


def _folder_of_mount_points(path: str, probe: Probe, disks: list[Disk]) -> str:
    """Return the folder in which other disks are mounted, if `path` is on its file system.

    For example, with disks at /srv/a and /srv/b, an unmounted /srv/c gives "/srv". Otherwise the
    result is "".
    """
    folders_above_disks = {parent for disk in disks for parent in Path(disk.path).parents}
    # The nearest folder above `path` that also has a disk somewhere below it.
    common_parent = next(
        (parent for parent in Path(path).parents if parent in folders_above_disks), None
    )
    if common_parent is None:
        return ""
    with suppress(OSError):
        # The file system may hang. A throwaway `Disk` gives access to `run`, which calls a function
        # with a time limit. No disk is added to the node.
        folder = disk_folder(disk_probes.new_disk(path))
        parent_space = folder.run(partial(space_at, common_parent))
        if _shares_file_system(parent_space, probe):
            return str(common_parent)
    return ""
