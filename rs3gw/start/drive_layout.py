"""Chooses the node's folders for `rs3gw server /data{1...4}`, and sets the variables for them.

Like `minio server`, that command gets only a list of drives. The node needs more: a data directory
(RS3GW_DATA_DIR) for the index, which is the database of the objects' metadata, and the "disks"
(RS3GW_BODY_DIRS), which are the folders for the objects' bytes. This module examines the drives,
lets `core.drive_choice` choose the folders, and puts the result into those environment variables.
So `use` must run before Django reads the settings.

Each drive is examined in a child process, so that a hanging ("silent") drive cannot block the
start. On each drive the node uses either the top folder or, if the drives have the files of a
former MinIO server, a hidden folder beside those files. A `Drive` is the pair of these two folders.
"""

import os
import shlex
import sys
from collections.abc import Sequence
from pathlib import Path

from rs3gw.common import clock
from rs3gw.common.environment import env, minio_drives, silent_drives
from rs3gw.common.logs import operator_lines
from rs3gw.start import folders
from rs3gw.start.core import drive_choice, new_nodes
from rs3gw.start.core.drive_choice import Drive, Layout
from rs3gw.start.core.evidence import Reach
from rs3gw.start.core.verdict import WAIT_SECONDS_MAX


def survey(drives: Sequence[Path], failed: str = "") -> Layout:
    """Examine the drives, and return which folders the node would use. Nothing is changed.

    Args:
        failed: If the node restarts because its data directory has failed, the path of that folder
            with symbolic links resolved; otherwise "". The folder is not chosen for the index.
    """
    paths = [Path(os.path.abspath(drive)) for drive in drives]  # noqa: PTH100  (`resolve` could hang)
    # `answers` has the result of `_look_at` for each drive that has answered in time.
    answers = silent_drives.ask_each(paths, _look_at)
    answered_by_path = {drive.top.path: drive for drive, _ in answers}
    all_drives = [answered_by_path.get(str(path)) or _silent(path) for path in paths]
    # `choose` knows the folders by their unresolved paths, so find the one that `failed` means.
    failed_folders = (
        folder.path
        for drive, real_paths in answers
        for folder, real_path in zip(drive, real_paths, strict=True)
        if real_path == failed
    )
    # A lost index can be restored from its backup on another drive, but only if the node has no
    # external database.
    may_recover = not env.is_set("RS3GW_DATABASE_URL")
    return drive_choice.choose(all_drives, may_recover=may_recover, failed=next(failed_folders, ""))


def use(drives: Sequence[Path], failed: str = "") -> Layout:
    """Choose the node's folders on these drives, export them as RS3GW_ variables, and return them.

    If no answering drive has the index and another drive hangs, this waits for the hanging drive.
    The process exits with a message if that wait times out. It also exits if the drives have the
    files of different stores (rs3gw nodes or MinIO servers), and no store has a majority of the
    drives. `failed` is as in `survey`.
    """
    deadline = clock.monotonic() + WAIT_SECONDS_MAX
    layout = survey(drives, failed)
    # The loop needs no sleep, because each survey waits for the hanging drive until a timeout.
    while layout.must_wait:
        if clock.monotonic() > deadline:
            hanging = next(folder for folder in layout.folders if folder.reach is Reach.SILENT)
            refusal = new_nodes.why_unknown(hanging)
            sys.exit(f"rs3gw: {refusal}")
        problem = silent_drives.describe(silent_drives.among(drives))
        operator_lines.note(
            f"{problem} The start goes on asking, because no other drive has the index."
        )
        # Forget which drives have hung, so that the next survey asks them again.
        silent_drives.forget()
        layout = survey(drives, failed)
    if silent := silent_drives.among(drives):
        operator_lines.note(f"{silent_drives.describe(silent)} The others are used.")
    # `tie` has the paths of two drives of different stores, if no store has a majority.
    if layout.tie:
        sys.exit(
            f"rs3gw: {' and '.join(layout.tie)} have the files of different stores, and the start "
            "cannot tell which is meant. One may be the mount point of a drive that is not "
            "mounted. Mount it, or leave it out of the command. This shows what is mounted:\n"
            f"  df {shlex.join(layout.tie)}"
        )
    if layout.is_beside_minio:
        # This variable lists the drives whose objects the node takes over from MinIO.
        os.environ[minio_drives.SETTING] = ",".join(map(os.path.abspath, drives))
    if len(drives) > 1:
        # Keep the disks that the variable lists already, and name none twice.
        disks = [*(folder.path for folder in layout.folders), *listed_disks()]
        os.environ["RS3GW_BODY_DIRS"] = ",".join(dict.fromkeys(disks))
    os.environ["RS3GW_DATA_DIR"] = layout.data_dir.path
    return layout


def follow_data_dir_variable() -> None:
    """Resolve `RS3GW_DATA_DIR` as `rs3gw server` would, if it names a range or a drive of MinIO.

    A range is MinIO's notation for several paths. With `RS3GW_DATA_DIR=/data{1...4}`, for example,
    this replaces the variable by the data directory that `rs3gw server /data{1...4}` would choose.
    So other commands, as in `docker exec`, can find the node by the argument that `server` got.
    """
    data_dir = os.environ.get("RS3GW_DATA_DIR", "")
    if not data_dir:
        return
    if minio_drives.RANGE.search(data_dir) or minio_drives.has_minio_or_own_folder(Path(data_dir)):
        use([Path(drive) for drive in minio_drives.expand([data_dir])])


def listed_disks() -> list[str]:
    """Return the paths in the environment variable RS3GW_BODY_DIRS."""
    entries = os.environ.get("RS3GW_BODY_DIRS", "").split(",")
    return [entry.strip() for entry in entries if entry.strip()]


def _look_at(path: Path) -> tuple[Drive, list[str]]:
    """Examine a drive's top folder and hidden folder; also return the real paths of the two."""
    # A frozen file system blocks writes, but would still answer the reads below. This dummy write
    # changes nothing, and hangs on such a drive, so that the drive counts as silent.
    silent_drives.try_writing(path)
    hidden_path = path / minio_drives.OWN_FOLDER
    drive = Drive(top=folders.look(path), hidden=folders.look(hidden_path))
    return drive, [os.path.realpath(path), os.path.realpath(hidden_path)]


def _silent(path: Path) -> Drive:
    """Return the placeholder for a drive that has not answered."""
    return Drive(folders.silent(path), folders.silent(path / minio_drives.OWN_FOLDER))
