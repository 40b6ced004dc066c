"""Makes sure that the node can write to its data directory, and drops root's rights in a container.

This runs before the settings are read. If the process is root and RS3GW_VOLUME_USER is set, as in
the container image, it gives the node's folders to an ordinary user and runs the same command again
as that user. This is not done in an entry script, because compose files often replace `entrypoint:`
with a shell.

The data directory has the node's database, and its disks are further folders for objects. A node
can also take over the drives (volumes) of a MinIO, which are recognised by MinIO's folder
`.minio.sys` (`SYSTEM_FOLDER`). On such a drive, the node uses the hidden folder `.rs3gw`
(`OWN_FOLDER`) beside MinIO's files. MinIO's files always keep their owner.

An `owner` here is a pair of user ID and group ID, and a `user` is a user ID. Root has the ID 0.
"""

import os
import shlex
import stat
import sys
from collections.abc import Iterable, Sequence
from contextlib import suppress
from pathlib import Path

from rs3gw.common import path_checks
from rs3gw.common.environment import env, held_certificate, minio_drives
from rs3gw.common.errors import SettingError
from rs3gw.start import minio_root_key

# The beginning of the advice on how to change the owner of a container's volume.
_ON_HOST = (
    "For a container, run this on its host, with the container's volume and image:\n"
    "  docker run --rm --user 0 --volume VOLUME:/v --entrypoint"
)


def prepare(folder: Path, disks: Sequence[Path] = ()) -> None:
    """Create the data directory `folder`, and exit with advice unless the node can write to it.

    If root's rights are dropped, this does not return, but runs the command again as another user.

    Args:
        disks: The folders of the node's disks, which that user must be able to use too.
    """
    with suppress(OSError):
        folder.mkdir(mode=0o700, parents=True)
    for disk in disks:
        # This creates the disk's folder only if it is the hidden folder on a drive of MinIO.
        minio_drives.make_own_folder(disk)
    try:
        user = env.envint("RS3GW_VOLUME_USER", 0, minimum=0, maximum=2**31)
    except SettingError as error:
        sys.exit(f"rs3gw: {error.message}")
    if user and os.geteuid() == 0:
        try:
            owner = _take_from_root(folder.resolve(), disks, user)
            _give_new_disks(disks, owner)
            _open_volumes([folder, *disks], owner)
            _restart_as(*owner, home=folder)
        except OSError as error:
            why = f"The node cannot give up root's rights for {folder}: {error.strerror}."
            advice = _advice(folder, user)
            sys.exit(f"rs3gw: {why} Start the container with `user: '{user}'`. {advice}")
    # An existing node whose disk has turned read-only may start, and reports the problem itself.
    # The file `identity.json` shows that a node exists here.
    is_node_on_failed_disk = _is_read_only(folder) and os.access(folder / "identity.json", os.R_OK)
    # With "/." appended, the test also fails for a file, and for a folder that may not be entered.
    if not is_node_on_failed_disk and not os.access(f"{folder}/.", os.R_OK | os.W_OK):
        why = f"The user {os.geteuid()} cannot write to the folder {folder}."
        sys.exit(f"rs3gw: {why} {_advice(folder, os.geteuid())}")


def _is_read_only(folder: Path) -> bool:
    """Return whether the folder exists on a file system that is mounted read-only."""
    return path_checks.seems_to_exist(folder) and bool(os.statvfs(folder).f_flag & os.ST_RDONLY)


def _advice(folder: Path, user: int) -> str:
    """Return advice on how to make a folder writable without changing MinIO's files."""
    if _is_read_only(folder):
        return "The folder is read-only: mount a volume there that can be written."
    volume = _volume_of(folder)
    if _is_closed(volume, user):
        volume_uid = volume.stat().st_uid
        if volume_uid != 0:
            return (
                f"Only its owner may enter {volume}. Run the node as the user {volume_uid}; for a "
                f"container, set `user: '{volume_uid}'` or leave `user:` out."
            )
        command = f"chown {user} . && if ! test -e .minio.sys; then chown -R {user} .; fi"
        return (
            "As root, give the folder to that user. If MinIO's files are in it, they keep their "
            f"owner: cd {shlex.quote(str(volume))} && {command}\n"
            f"{_ON_HOST} sh IMAGE -c 'cd /v && {command}'"
        )
    is_hidden_folder = volume != folder
    if is_hidden_folder or path_checks.seems_to_exist(volume / minio_drives.SYSTEM_FOLDER):
        own_folder = shlex.quote(str(volume / minio_drives.OWN_FOLDER))
        return (
            "As root, make that folder on each drive, which leaves MinIO's files as they are: "
            f"install -d -m 700 -o {user} {own_folder}"
        )
    return (
        f"As root, give the folder to that user: chown -R {user} {shlex.quote(str(folder))}\n"
        f"{_ON_HOST} chown IMAGE -R {user} /v"
    )


def _volume_of(folder: Path) -> Path:
    """Return the drive's top folder for a hidden folder beside MinIO; otherwise the folder."""
    return folder.parent if folder.name == minio_drives.OWN_FOLDER else folder


def _is_closed(folder: Path, user: int, group: int | None = None) -> bool:
    """Return whether the permissions of a folder keep a user from entering it.

    The user is taken to be in `group`, by default this process's group, and in this process's
    supplementary groups except root's.
    """
    try:
        status = folder.stat()
    except OSError:
        return False
    primary_group = os.getegid() if group is None else group
    groups = {primary_group, *(gid for gid in os.getgroups() if gid != 0)}
    enter_bit = stat.S_IXGRP if status.st_gid in groups else stat.S_IXOTH
    may_enter = status.st_uid == user or bool(status.st_mode & enter_bit)
    return stat.S_ISDIR(status.st_mode) and not may_enter


def _take_from_root(folder: Path, disks: Sequence[Path], user: int) -> tuple[int, int]:
    """Choose the user that the node will run as, give it root's files in `folder`, and return it.

    The first of these owners that is not root is chosen: that of `folder`, that of MinIO's files,
    and that of MinIO's drives. The last two count only if `folder` is on a drive of MinIO. If root
    owns all of them, `user` is chosen, with the group of the same number.
    """
    candidates = [folder]
    if folder.name == minio_drives.OWN_FOLDER:
        own_folders = [folder, *(path for path in disks if path.name == minio_drives.OWN_FOLDER)]
        _take_back_if_unusable(own_folders)
        # The node must be able to read MinIO's files, which keep their owner.
        candidates += [path.with_name(minio_drives.SYSTEM_FOLDER) for path in own_folders]
        candidates += [path.parent for path in own_folders]
    owner = (user, user)
    for path in candidates:
        if found := _owner_unless_root(path):
            owner = found
            break
    _give_tree(str(folder), owner, parent=None)
    return owner


def _owner_unless_root(path: Path) -> tuple[int, int] | None:
    """Return the owner of a path; None if that is root, or if the path cannot be examined.

    Root's group is replaced by the group with the user's own number.
    """
    try:
        status = path.stat()
    except OSError:
        return None
    if status.st_uid == 0:
        return None
    group = status.st_uid if status.st_gid == 0 else status.st_gid
    return status.st_uid, group


def _take_back_if_unusable(own_folders: Sequence[Path]) -> None:
    """Give the hidden folders back to root, so that a new owner can be chosen for them.

    A start of release 0.5.0 could give such a folder to a user who may not enter its drive. The
    folders are taken back only if that has happened to at least one of them, and only if all those
    that root does not own are still empty.
    """
    owners = {}
    for path in own_folders:
        if owner := _owner_unless_root(path):
            owners[path] = owner
    with suppress(OSError):
        is_unreachable = any(_is_closed(path.parent, *owner) for path, owner in owners.items())
        if is_unreachable and all(map(_is_empty, owners)):
            for path in owners:
                os.chown(path, 0, 0, follow_symlinks=False)


def _is_empty(folder: Path) -> bool:
    return not any(folder.iterdir())


def _open_volumes(folders: Iterable[Path], owner: tuple[int, int]) -> None:
    """Give the top folder of each of MinIO's drives to the user, if only root may enter it."""
    for volume in {path.parent for path in folders if path.name == minio_drives.OWN_FOLDER}:
        with suppress(OSError):
            if volume.stat().st_uid == 0 and _is_closed(volume, *owner):
                os.chown(volume, *owner)


def _give_new_disks(disks: Iterable[Path], owner: tuple[int, int]) -> None:
    """Give to `owner` the top folder of each disk that still belongs to root."""
    for disk in disks:
        # Errors are ignored, because the node starts without a disk that does not work, and reports
        # it.
        with suppress(OSError):
            if disk.stat().st_uid == 0:
                os.chown(disk, *owner)


def _give_tree(name: str, owner: tuple[int, int], parent: int | None) -> None:
    """Give a folder and everything in it that belongs to root to `owner`, recursively.

    Symbolic links are never followed, and the folder itself is changed last.

    Args:
        parent: The descriptor of the folder that `name` is relative to; None for a full path.
    """
    folder = os.open(name, os.O_RDONLY | os.O_DIRECTORY | os.O_NOFOLLOW, dir_fd=parent)
    try:
        for entry in list(os.scandir(folder)):
            # What cannot be changed, such as a read-only mount, is not the node's.
            with suppress(OSError):
                status = entry.stat(follow_symlinks=False)
                if status.st_uid == 0 and entry.is_dir(follow_symlinks=False):
                    _give_tree(entry.name, owner, folder)
                elif status.st_uid == 0:
                    os.chown(entry.name, *owner, dir_fd=folder, follow_symlinks=False)
        if os.fstat(folder).st_uid == 0:
            os.fchown(folder, *owner)
    finally:
        os.close(folder)


def _restart_as(uid: int, gid: int, *, home: Path) -> None:
    """Drop root's rights, and run the same command again as this user. This does not return.

    Secrets and certificates that only root can read are read first, and passed on in memory.
    """
    minio_root_key.move_files_to_variables()
    certificate = held_certificate.read_as_root()
    os.setgroups([group for group in os.getgroups() if group != 0])
    os.setgid(gid)
    os.setuid(uid)
    held_certificate.hold(certificate)
    os.environ["HOME"] = str(home.resolve())
    # Without an exec, this process's files in /proc would still belong to root.
    os.execv(sys.executable, sys.orig_argv)  # noqa: S606
