"""Finds the folders of `rs3gw server /data{1...4}`, before the settings are read."""

import os
import shlex
import sys
from collections.abc import Sequence
from pathlib import Path

from rs3gw.common import clock
from rs3gw.common.environment import env, minio_drives, silent_drives
from rs3gw.start import folders
from rs3gw.start.core import drive_choice, new_nodes
from rs3gw.start.core.drive_choice import Drive, Layout
from rs3gw.start.core.evidence import Reach
from rs3gw.start.core.verdict import WAIT_SECONDS_MAX


def survey(drives: Sequence[Path], failed: str = "") -> Layout:
    """Return where a node has its files on these drives. It changes nothing.

    Args:
        failed: The real path of the folder whose failure has restarted the node.
    """
    paths = [Path(os.path.abspath(one)) for one in drives]  # noqa: PTH100  (`resolve` could hang)
    found = {one.top.path: (one, real) for one, real in silent_drives.ask_each(paths, _look_at)}
    seen = [found[str(one)][0] if str(one) in found else _silent(one) for one in paths]
    failed_folders = (
        folder.path
        for drive, real in found.values()
        for folder, real_path in zip(drive, real, strict=True)
        if real_path == failed
    )
    may_recover = not env.is_set("RS3GW_DATABASE_URL")
    return drive_choice.choose(seen, may_recover=may_recover, failed=next(failed_folders, ""))


def use(drives: Sequence[Path], failed: str = "") -> Layout:
    """Choose the data directory and the disks on these drives, and set their RS3GW_ variables.

    If all that is left of a store may be on a drive that hangs, this waits for that drive.
    """
    deadline = clock.monotonic() + WAIT_SECONDS_MAX
    while (layout := survey(drives, failed)).must_wait:
        if clock.monotonic() > deadline:
            unknown = next(one for one in layout.folders if one.reach is Reach.SILENT)
            sys.exit(f"rs3gw: {new_nodes.why_unknown(unknown)}")
        problem = silent_drives.describe(silent_drives.among(drives))
        _say(f"{problem} The start goes on asking, because no other drive has the index.")
        silent_drives.forget()
    if silent := silent_drives.among(drives):
        _say(f"{silent_drives.describe(silent)} The others are used.")
    if layout.tie:
        sys.exit(
            f"rs3gw: {' and '.join(layout.tie)} have the files of different stores, and the start "
            "cannot tell which is meant. One may be the mount point of a drive that is not "
            "mounted. Mount it, or leave it out of the command. This shows what is mounted:\n"
            f"  df {shlex.join(layout.tie)}"
        )
    if layout.is_beside_minio:
        os.environ[minio_drives.SETTING] = ",".join(map(os.path.abspath, drives))
    if len(drives) > 1:
        named = [*(one.path for one in layout.folders), *listed_disks()]
        os.environ["RS3GW_BODY_DIRS"] = ",".join(dict.fromkeys(named))
    os.environ["RS3GW_DATA_DIR"] = layout.data_dir.path
    return layout


def follow_data_dir_variable() -> None:
    """Let `RS3GW_DATA_DIR` name the drives that `server` was given, as in `docker exec`."""
    named = os.environ.get("RS3GW_DATA_DIR", "")
    if minio_drives.RANGE.search(named) or (named and minio_drives.may_be_of_minio(Path(named))):
        use(list(map(Path, minio_drives.expand([named]))))


def listed_disks() -> list[str]:
    """Return the disks that the environment names."""
    return list(filter(None, map(str.strip, os.environ.get("RS3GW_BODY_DIRS", "").split(","))))


def _look_at(path: Path) -> tuple[Drive, list[str]]:
    """Return what a drive has, and the real paths of its two folders."""
    silent_drives.try_writing(path)
    both = path, path / minio_drives.OWN_FOLDER
    return Drive(*map(folders.look, both)), list(map(os.path.realpath, both))


def _silent(path: Path) -> Drive:
    return Drive(folders.silent(path), folders.silent(path / minio_drives.OWN_FOLDER))


def _say(note: str) -> None:
    sys.stderr.write(f"rs3gw: {note}\n")
