"""Chooses which of the drives of `rs3gw server /data{1...4}` has the data directory.

It runs before the settings are read. A wrong choice loses nothing: the start compares that
database with the journal on the other drives.
"""

import os
import shutil
import sys
from collections.abc import Sequence
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import NamedTuple

from rs3gw.backup import disk_layout
from rs3gw.common import disk_check
from rs3gw.common.environment import env, generated_key, minio_drives, silent_drives
from rs3gw.storage.core.disk_states import MARKER_NAME

IDENTITY = "identity.json"


class Drive(NamedTuple):
    """`index_made_at` is when its data directory got its writer id; 0 if it has none."""

    folder: Path
    index_made_at: float
    can_take_index: bool
    has_backup: bool
    has_key: bool
    free_bytes: int


def own_folders(drives: Sequence[Path]) -> list[Path]:
    """Return the node's folder on each drive; beside MinIO's files, that is a hidden one."""
    while len(drives) > 1 and silent_drives.find(drives):
        if minio_drives.have_a_store(silent_drives.leave_out(drives)):
            break
        _ask_again(drives, "no other drive has any data")
    if not minio_drives.are_of_minio(silent_drives.leave_out(drives)):
        return list(drives)
    os.environ[minio_drives.SETTING] = ",".join(map(os.path.abspath, drives))
    return [drive / minio_drives.OWN_FOLDER for drive in drives]


def use(folders: Sequence[Path], failed: str = "") -> tuple[Path, list[Path]]:
    """Set the variables of a node on these folders. Return its data directory, and older ones."""
    drives = []
    if len(folders) > 1:
        drives = _survey(folders, failed)
        named = [*map(os.path.abspath, folders), *listed_disks()]
        os.environ["RS3GW_BODY_DIRS"] = ",".join(dict.fromkeys(named))
    answering = silent_drives.leave_out(folders)
    # A drive without MinIO's files may be the empty place of one that is not mounted.
    folder = _choose(drives) or next(filter(_is_on_present_drive, answering), answering[0])
    os.environ["RS3GW_DATA_DIR"] = str(folder)
    return folder, [one.folder for one in drives if one.index_made_at and one.folder != folder]


def _survey(folders: Sequence[Path], failed: str) -> list[Drive]:
    """Return what the drives have, without those that fail or hang.

    If the only index of a node may be on a drive that hangs, this waits for that drive.
    """
    while True:
        drives = list(filter(None, silent_drives.ask_each(folders, partial(_look_at, failed))))
        if not (silent := silent_drives.among(folders)):
            return drives
        if _choose(drives) or _is_before_takeover(silent_drives.leave_out(folders)):
            sys.stderr.write(f"rs3gw: {silent_drives.describe(silent)} The others are used.\n")
            return drives
        _ask_again(folders, "no other drive has the index or a backup of it")


def _is_before_takeover(folders: Sequence[Path]) -> bool:
    """Return whether these folders are on MinIO's drives, and no node has used any of them yet."""
    is_beside_minio = any(folder.name == minio_drives.OWN_FOLDER for folder in folders)
    return is_beside_minio and not any(os.access(one / MARKER_NAME, os.F_OK) for one in folders)


def _ask_again(drives: Sequence[Path], reason: str) -> None:
    """Say why the start waits for the drives that hang, and let the next test include them."""
    problem = silent_drives.describe(silent_drives.among(drives))
    sys.stderr.write(f"rs3gw: {problem} The start goes on asking, because {reason}.\n")
    silent_drives.forget()


def _is_on_present_drive(folder: Path) -> bool:
    is_beside_minio = folder.name == minio_drives.OWN_FOLDER
    return not is_beside_minio or os.access(folder.with_name(minio_drives.SYSTEM_FOLDER), os.F_OK)


def listed_disks() -> list[str]:
    return list(filter(None, map(str.strip, os.environ.get("RS3GW_BODY_DIRS", "").split(","))))


def _choose(drives: Sequence[Drive]) -> Path | None:
    working = [one for one in drives if one.can_take_index]
    can_recover = any(one.has_backup for one in drives) and not env.is_set("RS3GW_DATABASE_URL")
    if not (can_recover and working):
        working = [one for one in drives if one.index_made_at]
    return max(working, key=_rank).folder if working else None


def _rank(drive: Drive) -> tuple[float, ...]:
    return drive.index_made_at, drive.has_key, drive.has_backup, drive.free_bytes


def _look_at(failed: str, folder: Path) -> Drive | None:
    """Return what a drive has; None for the drive whose failure has restarted the node."""
    if os.path.realpath(folder) == failed:
        return None
    # Beside MinIO's files, the folder does not exist before the first start.
    silent_drives.try_writing(folder.parent if folder.name == minio_drives.OWN_FOLDER else folder)
    identity, is_writable = folder / IDENTITY, False
    with suppress(OSError):
        require_working(folder)
        is_writable = True
    return Drive(
        folder=folder,
        index_made_at=identity.stat().st_mtime if identity.exists() else 0.0,
        can_take_index=is_writable,
        has_backup=bool(disk_layout.files_on(str(folder), disk_layout.HEADS)),
        has_key=(folder / generated_key.FILE_NAME).exists(),
        free_bytes=shutil.disk_usage(folder).free,
    )


def require_working(folder: Path) -> None:
    """Raise `OSError` unless a disk of a node is mounted there, and can be written."""
    (folder / MARKER_NAME).stat()
    disk_check.require_writable(folder)
    disk_check.require_not_halted(folder / MARKER_NAME)
