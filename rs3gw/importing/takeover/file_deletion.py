"""Deletes files in the buckets on MinIO's drives, as root if the command was started by root.

This is the lowest layer of `rs3gw takeover remove-files`, which frees the room of a stopped MinIO's
files after their objects were copied. A drive is a folder with a subfolder for each bucket.

MinIO's files often belong to another user than the node's. A command that root starts switches to
the node's user, and could then not delete those files. So the command first forks a *root helper*,
a process that stays root and deletes files on request. The helper deletes only in the buckets on
MinIO's drives, follows no symbolic links, and ends with the command. Without a helper, `delete`
works in the calling process.
"""

import os
import signal
import threading
from collections.abc import Sequence
from contextlib import ExitStack, suppress
from multiprocessing.connection import Connection, Pipe
from pathlib import PurePosixPath
from typing import NamedTuple

import msgspec

from rs3gw.common import path_checks, process_state
from rs3gw.common.environment.minio_drives import SYSTEM_FOLDER

_OPEN_FOLDER = os.O_RDONLY | os.O_DIRECTORY | os.O_NOFOLLOW
# Holds the connection to the root helper, and is empty if no helper was started. `resettable`
# returns the list, and only registers it so that tests can empty it.
_root_helper: list[Connection] = process_state.resettable([])
# Lets only one thread at a time send a request to the helper and await its answer.
_asking = threading.Lock()


class Deletion(NamedTuple):
    """The result of `delete`: the bytes that were freed, and whether all files are gone."""

    freed_bytes: int
    is_complete: bool


def start_root_helper() -> None:
    """Fork the helper process that deletes files as root; do nothing unless this process is root.

    Call this before the process drops root's rights, and before any thread starts, because forking
    a process with threads is not safe.
    """
    if os.geteuid() != 0:
        return
    command_end, helper_end = Pipe()
    is_helper = os.fork() == 0
    if is_helper:
        try:
            command_end.close()
            _serve(helper_end)
        finally:
            # The helper must never return into the command's code.
            os._exit(0)
    helper_end.close()
    _root_helper.append(command_end)


def _serve(connection: Connection) -> None:
    """Run the root helper: answer requests to delete files until the connection is closed."""
    # The helper ignores Ctrl-C. The command stops and closes the connection, which ends the loop.
    signal.signal(signal.SIGINT, signal.SIG_IGN)
    with suppress(EOFError):
        while True:
            # Requests are JSON, because root must not unpickle what the node's user sends. The
            # paths travel as bytes, because a file name need not be valid UTF-8.
            request = connection.recv_bytes()
            drive, paths = msgspec.json.decode(request, type=tuple[str, list[bytes]])
            deletion = _delete_here(drive, list(map(os.fsdecode, paths)))
            connection.send_bytes(msgspec.json.encode(deletion))


def may_delete(drive: str, buckets: Sequence[str]) -> bool:
    """Return whether this process can delete in the folders of the given buckets.

    With the root helper it always can. Buckets that the drive does not have are ignored.
    """
    folders = (f"{drive}/{bucket}" for bucket in buckets)
    present = filter(path_checks.may_exist, folders)
    return bool(_root_helper) or all(os.access(folder, os.W_OK) for folder in present)


def delete(drive: str, paths: Sequence[str]) -> Deletion:
    """Delete files from a drive in the given order, and the folders that become empty.

    The paths are relative to the drive. A path that ends in `/` names a folder, which is deleted
    only if it is empty. The first file that cannot be deleted ends the call, and the later files
    stay. A file that is absent counts as deleted.
    """
    if not _root_helper:
        return _delete_here(drive, paths)
    helper = _root_helper[0]
    with _asking:
        helper.send_bytes(msgspec.json.encode([drive, list(map(os.fsencode, paths))]))
        return msgspec.json.decode(helper.recv_bytes(), type=Deletion)


def _delete_here(drive: str, paths: Sequence[str]) -> Deletion:
    """Do the work of `delete` in this process, with this process's rights."""
    freed_bytes = 0
    try:
        for path in paths:
            with suppress(FileNotFoundError):
                freed_bytes += _delete_path(drive, path)
    except OSError:
        return Deletion(freed_bytes, is_complete=False)
    return Deletion(freed_bytes, is_complete=True)


def _delete_path(drive: str, path: str) -> int:
    """Delete one path in a bucket, and its empty parent folders; return the bytes freed.

    Each folder is opened relative to its parent and without following links, so that a symbolic
    link cannot lead root out of the drive.

    Raises:
        OSError: The path is in no bucket, the drive is not MinIO's, or the deletion failed.
    """
    names = PurePosixPath(path).parts
    # The path must begin with a bucket. So refuse an absolute path, a hidden folder such as
    # `.minio.sys`, and any `..` that could lead out of the bucket.
    is_in_bucket = bool(names) and not names[0].startswith((".", "/")) and ".." not in names
    if not is_in_bucket:
        raise PermissionError(f"{path} is in no bucket")
    is_folder = path.endswith("/")
    folder_names = names if is_folder else names[:-1]
    size_bytes = 0
    with ExitStack() as opened:
        # `folder_fd` is the descriptor of the innermost open folder, at first that of the drive.
        folder_fd = os.open(drive, os.O_RDONLY | os.O_DIRECTORY)
        opened.callback(os.close, folder_fd)
        # Every drive of MinIO has this file. The check keeps root from deleting in other folders.
        if not os.access(f"{SYSTEM_FOLDER}/format.json", os.F_OK, dir_fd=folder_fd):
            raise PermissionError(f"{drive} is no drive of MinIO")
        # Each folder's name with the descriptor of its parent, for removing the folder below.
        names_with_parents = []
        for name in folder_names:
            names_with_parents.append((name, folder_fd))
            folder_fd = os.open(name, _OPEN_FOLDER, dir_fd=folder_fd)
            opened.callback(os.close, folder_fd)
        if not is_folder:
            file_name = names[-1]
            size_bytes = os.stat(file_name, dir_fd=folder_fd, follow_symlinks=False).st_size
            os.unlink(file_name, dir_fd=folder_fd)
        # Remove the folders from the innermost outwards, until a folder is not empty. The bucket's
        # own folder is the last to be removed.
        with suppress(OSError):
            for name, parent_fd in reversed(names_with_parents):
                os.rmdir(name, dir_fd=parent_fd)
    return size_bytes
