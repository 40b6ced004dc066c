"""Chooses which of the drives of `rs3gw server /data{1...4}` has the data directory.

It runs before the settings are read. A wrong choice loses nothing: the start compares that
database with the journal on the other drives.
"""

import os
import shutil
import signal
from collections.abc import Sequence
from contextlib import suppress
from multiprocessing.connection import Connection, Pipe
from pathlib import Path
from typing import NamedTuple

from rs3gw.backup import disk_layout
from rs3gw.common import clock, disk_check
from rs3gw.common.environment import env, generated_key, minio_drives
from rs3gw.storage.core.disk_states import MARKER_NAME

IDENTITY = "identity.json"
# A drive may have to spin up.
ANSWER_SECONDS = 20.0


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
    if not minio_drives.are_of_minio(drives):
        return list(drives)
    os.environ[minio_drives.SETTING] = ",".join(map(os.path.abspath, drives))
    return [drive / minio_drives.OWN_FOLDER for drive in drives]


def use(folders: Sequence[Path], failed: str = "") -> tuple[Path, list[Path]]:
    """Set the variables of a node on these folders. Return its data directory, and older ones."""
    # A drive without MinIO's files may be the empty place of one that is not mounted.
    folder, drives = next(filter(_is_on_present_drive, folders), folders[0]), []
    if len(folders) > 1:
        drives = _survey([one for one in folders if os.path.realpath(one) != failed])
        folder = _choose(drives) or folder
        named = [*map(os.path.abspath, folders), *listed_disks()]
        os.environ["RS3GW_BODY_DIRS"] = ",".join(dict.fromkeys(named))
    os.environ["RS3GW_DATA_DIR"] = str(folder)
    return folder, [one.folder for one in drives if one.index_made_at and one.folder != folder]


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


def _survey(folders: Sequence[Path]) -> list[Drive]:
    """Leave out those that fail or hang. A thread that hangs would keep this process too."""
    children = [_start_look(folder) for folder in folders]
    drives, deadline = [], clock.monotonic() + ANSWER_SECONDS
    for child, pipe in children:
        with pipe, suppress(EOFError):
            if not pipe.poll(max(0.0, deadline - clock.monotonic())):
                os.kill(child, signal.SIGKILL)
                continue
            os.waitpid(child, 0)
            drives.append(pipe.recv())
    return drives


def _start_look(folder: Path) -> tuple[int, Connection]:
    ours, theirs = Pipe(duplex=False)
    if not (child := os.fork()):
        try:
            theirs.send(_look_at(folder))
        finally:
            os._exit(0)
    theirs.close()
    return child, ours


def _look_at(folder: Path) -> Drive:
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
