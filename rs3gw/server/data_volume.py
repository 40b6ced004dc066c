"""Checks the data directory before the settings are read, and gives up root's rights in an image.

This is no entry script, because compose files often replace `entrypoint:` with a shell.
"""

import os
import shlex
import sys
from collections.abc import Iterable, Sequence
from contextlib import suppress
from pathlib import Path

from rs3gw.common.environment import env, minio_drives
from rs3gw.common.errors import SettingError
from rs3gw.server import minio_root_key


def prepare(folder: Path, disks: Sequence[Path] = ()) -> None:
    """Exit unless the node can write to the folder. May run the command again as another user."""
    with suppress(OSError):
        folder.mkdir(mode=0o700, parents=True)
    for disk in disks:
        minio_drives.make_own_folder(disk)
    try:
        user = env.envint("RS3GW_VOLUME_USER", 0, minimum=0, maximum=2**31)
    except SettingError as error:
        sys.exit(f"rs3gw: {error.message}")
    if user and os.geteuid() == 0:
        try:
            owner = _take_from_root(folder.resolve(), user)
            _give_new_disks(disks, owner)
            _restart_as(*owner, home=folder)
        except OSError as error:
            why = f"The node cannot give up root's rights for {folder}: {error.strerror}."
            advice = _advice(folder, user)
            sys.exit(f"rs3gw: {why} Start the container with `user: '{user}'`. {advice}")
    # A node reports by itself that its disk has turned read-only.
    has_failed = _is_read_only(folder) and os.access(folder / "identity.json", os.R_OK)
    if not has_failed and not os.access(f"{folder}/.", os.R_OK | os.W_OK):
        why = f"The user {os.geteuid()} cannot write to the folder {folder}."
        sys.exit(f"rs3gw: {why} {_advice(folder, os.geteuid())}")


def _is_read_only(folder: Path) -> bool:
    return os.access(folder, os.F_OK) and bool(os.statvfs(folder).f_flag & os.ST_RDONLY)


def _advice(folder: Path, user: int) -> str:
    if _is_read_only(folder):
        return "The folder is read-only: mount a volume there that can be written."
    if folder.name == minio_drives.OWN_FOLDER:
        return (
            "As root, make that folder on each drive, which leaves MinIO's files as they are: "
            f"install -d -m 700 -o {user} {shlex.quote(str(folder))}"
        )
    return (
        f"As root, give the folder to that user: chown -R {user} {shlex.quote(str(folder))}\n"
        "For a container, run this on its host, with the container's volume and image:\n"
        f"  docker run --rm --user 0 --volume VOLUME:/v --entrypoint chown IMAGE -R {user} /v"
    )


def _take_from_root(folder: Path, user: int) -> tuple[int, int]:
    """Give root's files to the folder's owner, or to `user` if that is root; return the owner."""
    status = folder.stat()
    if not status.st_uid and folder.name == minio_drives.OWN_FOLDER:
        # The node must be able to read MinIO's files, which keep their owner.
        with suppress(OSError):
            status = folder.with_name(minio_drives.SYSTEM_FOLDER).stat()
    owner = (status.st_uid, status.st_gid or status.st_uid) if status.st_uid else (user, user)
    _give(str(folder), owner, None)
    return owner


def _give_new_disks(disks: Iterable[Path], owner: tuple[int, int]) -> None:
    for disk in disks:
        # The node starts without a disk that does not work, and reports it.
        with suppress(OSError):
            if disk.stat().st_uid == 0:
                os.chown(disk, *owner)


def _give(name: str, owner: tuple[int, int], parent: int | None) -> None:
    """Change the owner of what root has in a folder, then of the folder. It follows no link."""
    folder = os.open(name, os.O_RDONLY | os.O_DIRECTORY | os.O_NOFOLLOW, dir_fd=parent)
    try:
        for entry in list(os.scandir(folder)):
            # What cannot be changed, such as a read-only mount, is not the node's.
            with suppress(OSError):
                status = entry.stat(follow_symlinks=False)
                if status.st_uid == 0 and entry.is_dir(follow_symlinks=False):
                    _give(entry.name, owner, folder)
                elif status.st_uid == 0:
                    os.chown(entry.name, *owner, dir_fd=folder, follow_symlinks=False)
        if os.fstat(folder).st_uid == 0:
            os.fchown(folder, *owner)
    finally:
        os.close(folder)


def _restart_as(uid: int, gid: int, *, home: Path) -> None:
    minio_root_key.move_files_to_variables()
    os.setgroups([group for group in os.getgroups() if group])
    os.setgid(gid)
    os.setuid(uid)
    os.environ["HOME"] = str(home.resolve())
    # Otherwise /proc would keep this process's files for root.
    os.execv(sys.executable, sys.orig_argv)  # noqa: S606
