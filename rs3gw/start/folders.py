"""Finds out what a node's folders contain, without changing them.

A starting node examines its folders first, so that it never creates a new node over existing data.
The result for each is a `Folder`, whose docstring explains the fields. There are two kinds:

- The *data directory* usually has the node's database. It is recognised by its `identity.json`.
- A *drive*, also called a disk, is a folder for the bytes of objects. It is recognised by its *disk
  marker*, a small JSON file with the name of the node that owns the drive.

`look_at_node` examines all folders, and `look` a single one. `require_working` and `can_map` are
single checks that other modules use too. This module needs no Django settings, so it can run before
they are read.
"""

import errno
import json
import mmap
import os
import re
import shutil
from collections.abc import Collection, Sequence
from contextlib import suppress
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import Any

from rs3gw.backup import disk_layout
from rs3gw.common import disk_check, path_checks
from rs3gw.common.environment import generated_key, minio_drives, silent_drives
from rs3gw.start import folder_locks, store_traces
from rs3gw.start.core.evidence import Folder, Reach
from rs3gw.storage.core.disk_states import MARKER_NAME

IDENTITY, DISK_LIST = "identity.json", "disks.json"
FSTAB, MOUNTS = Path("/etc/fstab"), Path("/proc/self/mounts")


def look_at_node(
    data_dir: Path, drives: Sequence[Path], seconds_max: float | None = None
) -> tuple[Folder, tuple[Folder, ...]]:
    """Examine the data directory and all drives, and return their `Folder`s.

    The drives are examined at the same time, in child processes, so that a drive that hangs cannot
    block this process. A drive that does not answer within `seconds_max` is returned as
    `Reach.SILENT`. With None, the limit is `silent_drives.ANSWER_SECONDS`. The data directory is
    examined in this process and without a limit, so this call hangs if that folder hangs.

    Returns:
        The `Folder` of the data directory, and those of the drives in the given order.
    """
    look_at = partial(look, own_folders=[data_dir, *drives])
    data_folder = look_at(data_dir)
    # The data directory may be one of the drives, and is then not examined again.
    other_drives = [drive for drive in drives if drive != data_dir]
    answered = silent_drives.ask_each(other_drives, look_at, seconds_max)
    by_path = {folder.path: folder for folder in (data_folder, *answered)}
    return data_folder, tuple(by_path.get(str(drive)) or silent(drive) for drive in drives)


def silent(path: Path) -> Folder:
    """Return the `Folder` for a path whose drive has not answered."""
    return Folder(path=str(path), reach=Reach.SILENT)


def look(path: Path, own_folders: Collection[Path] = ()) -> Folder:
    """Examine one folder, and return its `Folder`. This call hangs if the folder's drive hangs.

    A folder that is absent, or that no node seems to have used, gets two more checks before it is
    taken for free. It may belong on a file system that is not mounted, or it may contain the files
    of some object store.

    Args:
        own_folders: The node's folders. Any that are direct subfolders of `path` are not searched.
    """
    try:
        return _look(path, own_folders)
    except OSError as error:
        is_within = error.filename and Path(error.filename) != path
        problem = f"{error.filename}: {error.strerror}" if is_within else error.strerror or ""
        return Folder(path=str(path), reach=Reach.UNREADABLE, problem=problem)


def _look(path: Path, own_folders: Collection[Path]) -> Folder:
    try:
        folder = _read(path)
    except FileNotFoundError:
        folder = Folder(path=str(path), reach=Reach.ABSENT)
    # A damaged identity or marker gives the name "", so that folder counts as used too.
    if folder.name is not None:
        return folder
    if _lacks_mount(path):
        return Folder(path=str(path), reach=Reach.UNMOUNTED)
    return replace(folder, trace=store_traces.find(path, own_folders))


def require_working(folder: Path) -> None:
    """Raise `OSError` unless a folder has a disk marker and can be written.

    The marker is missing if the drive has been unmounted, and only its mount point is left.
    """
    (folder / MARKER_NAME).stat()
    _require_writable(folder)


def can_map(file: Path) -> bool:
    """Return whether the file system of an existing file supports `mmap`, which SQLite needs.

    The result is also True if the attempt fails for a reason other than the file system.
    """
    try:
        with file.open("rb") as opened, mmap.mmap(opened.fileno(), 1, prot=mmap.PROT_READ):
            return True
    except (OSError, ValueError) as error:
        # Only ENODEV blames the file system. An empty file, for example, raises `ValueError`.
        return getattr(error, "errno", 0) != errno.ENODEV


def _read(path: Path) -> Folder:
    """Read a folder's identity, marker, lock and free space; raise `OSError` if that fails."""
    status = path.stat()
    identity, marker = _read_json(path / IDENTITY), _read_json(path / MARKER_NAME)
    is_writable = False
    with suppress(OSError):
        _require_writable(path)
        is_writable = True
    return Folder(
        path=str(path),
        # `node` and `disk_of` are both a node's name, from the identity and from the marker.
        node=None if identity is None else str(identity.get("node_id", "")),
        # If several folders have been the data directory, this time shows which is the latest.
        index_made_at=0.0 if identity is None else (path / IDENTITY).stat().st_mtime,
        disk_of=None if marker is None else str(marker.get("node_id", "")),
        disk_id=str((marker or {}).get("disk_id", "")),
        cluster_id=str((marker or {}).get("cluster_id", "")),
        key_id=str((marker or {}).get("key_id", "")),
        listed_disks=frozenset() if identity is None else _listed_disks(path),
        # `HEADS` is the pattern of the file names by which a backup of the database is recognised.
        has_backup=bool(disk_layout.files_on(str(path), disk_layout.HEADS)),
        # This is the file with a secret key that a node has generated.
        has_key=path_checks.exists(path / generated_key.FILE_NAME),
        has_minio=path_checks.exists(path / minio_drives.SYSTEM_FOLDER),
        # This describes the other process that has locked the folder, and is "" if none has.
        holder=folder_locks.holder_of(path),
        is_writable=is_writable,
        # The test needs an existing file, so only a data directory is tested.
        can_map=identity is None or can_map(path / IDENTITY),
        free_bytes=shutil.disk_usage(path).free,
        # The root file system gets the number 0, so that a mounted drive can be told from it.
        device=0 if status.st_dev == Path("/").stat().st_dev else status.st_dev,
    )


def _listed_disks(data_dir: Path) -> frozenset[str]:
    """Return the IDs in a data directory's list of disks; none if that is absent or damaged."""
    try:
        return frozenset(disk["id"] for disk in json.loads((data_dir / DISK_LIST).read_bytes()))
    except FileNotFoundError, ValueError, TypeError, KeyError:
        return frozenset()


def _require_writable(folder: Path) -> None:
    """Raise `OSError` if the folder is read-only, or an error has halted its file system."""
    disk_check.require_writable(folder)
    # After an error, ext4 and XFS may refuse writes without setting the read-only flag. Opening the
    # marker for writing reveals that.
    disk_check.require_not_halted(folder / MARKER_NAME)


def _read_json(file: Path) -> dict[str, Any] | None:
    """Return the JSON object in a file; None if the file is absent, and {} if it is damaged."""
    try:
        stored = json.loads(file.read_bytes())
    except FileNotFoundError:
        return None
    except ValueError:
        return {}
    return stored if isinstance(stored, dict) else {}


def _lacks_mount(path: Path) -> bool:
    """Return whether /etc/fstab puts this folder on a file system that is not mounted."""
    mounted = set(_mount_points(MOUNTS))
    if not mounted:
        # Without /proc, no mount can be told from a missing one.
        return False
    # The root always counts as mounted, because a chroot does not list it among the mounts.
    mounted.add(Path("/"))
    # `mount` follows symbolic links. A mounted point has none, and may hang if it is looked at.
    wanted = {Path(os.path.realpath(one)) for one in _mount_points(FSTAB) if one not in mounted}
    # The innermost mount point decides, whatever is or is not mounted above it.
    real_path, points = Path(os.path.realpath(path)), mounted | wanted
    return next(one for one in (real_path, *real_path.parents) if one in points) not in mounted


def _mount_points(table: Path) -> list[Path]:
    """Return the mount points in a table of the format of /etc/fstab.

    There are none if the table is absent, or if it is for root only, as an fstab with passwords is.
    """
    try:
        rows = [line.split() for line in table.read_bytes().splitlines()]
    except FileNotFoundError, PermissionError:
        return []
    points = (row[1] for row in rows if len(row) > 1 and not row[0].startswith(b"#"))
    # Swap has a word in place of a mount point.
    return [Path(_unescape(os.fsdecode(point))) for point in points if point.startswith(b"/")]


def _unescape(mount_point: str) -> str:
    """Decode the octal codes by which a table of mounts writes characters such as the space."""
    return re.sub(r"\\([0-7]{3})", lambda match: chr(int(match.group(1), 8)), mount_point)
