"""Adds, replaces and removes the disks of this node.

A *disk* is a folder in which the node keeps the files of objects, usually the mount point of a
drive. A *marker* is the small file in that folder with the IDs of the disk and of its node. To
*drain* a disk means to move all its files to other disks.

This module checks the folder, writes its marker and changes the node's list of disks. It moves no
files: `replication.repair.healing.disk_jobs` calls it, and then starts the job that does.
"""

import os
import shlex
from dataclasses import replace
from functools import partial
from pathlib import Path

from django.conf import settings

from rs3gw.common import clock, identity, path_checks
from rs3gw.common.environment import minio_drives
from rs3gw.common.environment.systemd_node import (
    HIDDEN_FROM_SERVICES,
    is_beside_services,
    is_within,
)
from rs3gw.storage.core.disk_states import MARKER_NAME, Disk, DiskState, DiskUse
from rs3gw.storage.disks import disk_list, disk_probes, mount_checks, used_disks
from rs3gw.storage.disks.body_folders import disk_folder
from rs3gw.storage.errors import DiskError, NoSuchDisk

# How many disks one node may list, including replaced disks that are still in the list.
DISKS_MAX = 256


def named(name: str) -> Disk:
    """Return the disk with this ID or path. The path of a drive also finds its folder `.rs3gw`.

    Raises:
        NoSuchDisk: This node has no such disk.
    """
    for path in minio_drives.disk_paths_for(name):
        for disk in disk_list.all_disks():
            if name == disk.id or path == disk.path:
                return disk
    raise NoSuchDisk(f"This node has no disk {name}. `rs3gw disks` lists them.")


def folder_on(path: str) -> str:
    """Return the folder that a person means by a path: the path itself, or `.rs3gw` inside it.

    After a node has taken over the drives of MinIO, its disks are the folders `.rs3gw` on those
    drives. A further drive then gets such a folder too, because `rs3gw server` looks for the same
    folder on all drives.
    """
    if not Path(path).is_absolute() or "\0" in path:
        return path
    plain, hidden = minio_drives.disk_paths_for(path)
    known = {disk.path for disk in disk_list.all_disks() if disk.path}
    if plain in known or Path(plain).name == minio_drives.OWN_FOLDER:
        return path
    if hidden in known:
        return hidden
    found = disk_probes.probe_path(plain)
    if found.marker or not found.total_bytes:
        return path
    if path_checks.may_exist(f"{hidden}/{MARKER_NAME}"):
        return hidden
    folders = known or {str(settings.RS3GW_DATA_DIR)}
    was_taken_over = any(Path(one).name == minio_drives.OWN_FOLDER for one in folders)
    is_drive = os.path.ismount(plain) or minio_drives.has_minio_or_own_folder(Path(plain))
    return hidden if was_taken_over and is_drive else path


def add(path: str, *, allow_shared: bool | None = None) -> Disk:
    """Add a folder to this node's disks, and return the disk.

    A folder that was a disk of this node or of a dead node of the region keeps its files.

    Args:
        allow_shared: Whether the folder may share its file system with the operating system or
            with another disk; see `mount_checks.require_mounted`.

    Raises:
        DiskError: The folder cannot be used, or a known disk belongs there.
    """
    path = folder_on(path)
    for known in disk_list.all_disks():
        if known.path == str(Path(path)) and known.has_marker:
            return _use_again(known)
    return _set_up(path, None, allow_shared=allow_shared)


def _use_again(disk: Disk) -> Disk:
    """Handle the adding of a path that is already listed; raise `DiskError` if that is a mistake.

    A drained disk is put back into use. If another disk with a marker is mounted at the path, it
    replaces the listed disk.
    """
    if disk.state == DiskState.REFUSED:
        # Another used disk is mounted in its place, so the folder is no empty mount point.
        return _set_up(disk.path, disk, allow_shared=False)
    if not disk.is_working:
        raise DiskError(
            f"A disk of this node belongs at {disk.path}. Mount it, or replace it if it is lost."
        )
    if disk.use == DiskUse.IN_USE and disk.taken_ms:
        # Scripts add the disks of a replaced node, which has taken them back by itself.
        return disk
    if disk.use != DiskUse.DRAINED:
        raise DiskError(f"{disk.path} is a disk of this node already.")
    disk_list.update_disk(disk.id, use=DiskUse.IN_USE)
    return named(disk.id)


def replace_disk(old: Disk, path: str = "", *, allow_shared: bool | None = None) -> Disk:
    """Give up a failed or drained disk, and return the new disk at its path, or at `path`.

    Raises:
        DiskError: The old disk is still there, or the folder cannot be used.
    """
    disk_probes.check_all()
    old, path = named(old.id), folder_on(path) or old.path
    if old.is_working and old.use != DiskUse.DRAINED:
        raise DiskError(f"{old.path} works. Drain it before you replace it.")
    if not path:
        raise DiskError("This disk was replaced or removed already. Add the new one by its path.")
    if str(Path(path)) != old.path:
        _require_unlisted(old)
    return _set_up(path, old, allow_shared=allow_shared)


def remove(disk: Disk) -> None:
    """Give up a disk that was drained or has failed. Its files are not deleted.

    Raises:
        DiskError: The disk is in use, or the settings still name it.
    """
    if disk.is_working and disk.use != DiskUse.DRAINED:
        raise DiskError(f"{disk.path} is in use. Drain it before you remove it.")
    _require_unlisted(disk)
    disk_list.update(lambda disks: _without(disks, disk))


def _require_unlisted(disk: Disk) -> None:
    """Raise `DiskError` if the setting `RS3GW_BODY_DIRS` still names the disk."""
    if disk.path in settings.RS3GW_BODY_DIRS:
        raise DiskError(f"Take {disk.path} out of RS3GW_BODY_DIRS and restart the node first.")


def _without(disks: tuple[Disk, ...], old: Disk) -> list[Disk]:
    """Return the list of disks in which `old` is marked as replaced, and has no path.

    The entry stays until every file that the disk had is rebuilt. A disk that never had a marker is
    left out at once.
    """
    gone = old.with_state(DiskState.MISSING, "It was given up.", clock.now_ms())
    gone = replace(
        gone,
        path="",
        former_path=old.path or old.former_path,
        use=DiskUse.REPLACED,
        is_indexed=True,
    )
    return [*(disk for disk in disks if disk.id != old.id), *([gone] if old.has_marker else [])]


def _set_up(path: str, old: Disk | None, *, allow_shared: bool | None) -> Disk:
    """Check a folder, make it a disk in place of `old` if that is given, and return that disk."""
    if not Path(path).is_absolute() or "\0" in path or ".." in Path(path).parts:
        raise DiskError("Give the absolute path of the disk's folder, such as /mnt/d.")
    if len(disk_list.all_disks()) >= DISKS_MAX:
        raise DiskError(f"A node has at most {DISKS_MAX} disks. Remove one first.")
    if is_beside_services() and is_within(Path(path), HIDDEN_FROM_SERVICES):
        raise DiskError(
            f"The services cannot see {path}: systemd hides home directories and temporary "
            "folders from them. Mount the disk elsewhere, such as below /mnt."
        )
    path = str(Path(path))
    others = [d for d in disk_list.all_disks() if d.has_marker and (not old or d.id != old.id)]
    if any(disk.path == path for disk in others):
        raise DiskError(f"Another disk of this node belongs at {path}.")
    if reason := minio_drives.why_unsafe(path):
        raise DiskError(reason)
    _make_own_folder(Path(path))
    mount_checks.require_mounted(path, old, allow_shared=allow_shared)
    new = _claim(path, old)

    def insert(disks: tuple[Disk, ...]) -> list[Disk]:
        kept = list(disks) if old is None else _without(disks, old)
        return [*(disk for disk in kept if disk.path != path and disk.id != new.id), new]

    disk_list.update(insert)
    disk_probes.check_all()
    return named(new.id)


def _make_own_folder(folder: Path) -> None:
    """Create the folder if its name is `.rs3gw`; raise `DiskError` with advice if that fails.

    A new file system belongs to root, so the node may lack the permission.
    """
    minio_drives.make_own_folder(folder)
    is_missing = folder.name == minio_drives.OWN_FOLDER and not path_checks.may_exist(folder)
    if is_missing and path_checks.seems_to_exist(folder.parent):
        raise DiskError(
            f"The node cannot create {folder}. Check that the drive is mounted for writing, and "
            f"run as root: install -d -m 700 -o {os.geteuid()} {shlex.quote(str(folder))}"
        )


def _claim(path: str, old: Disk | None) -> Disk:
    """Write a marker into a folder, and return the disk that the folder becomes.

    A folder that already has a marker is taken over with its files, if `used_disks` allows that.
    """
    found, node_id = disk_probes.probe_path(path), identity.load().node_id
    if found.state not in {DiskState.OK, DiskState.FULL}:
        raise DiskError(f"{path} cannot be used. {found.problem}")
    new = replace(disk_probes.new_disk(path), use=DiskUse.IN_USE)
    if found.marker is None:
        try:
            disk_folder(new).run(partial(disk_probes.write_marker, new, node_id))
        except OSError as error:
            why = disk_probes.why_not_written(error)
            raise DiskError(f"{path} cannot be written: {why}") from None
        return new
    if old is not None and found.marker.disk_id == old.id:
        raise DiskError(f"The old disk is still at {path}. Mount the new one there first.")
    return used_disks.take(path, found.marker)
