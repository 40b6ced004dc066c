"""Locks a node's data directory and drives, so that no second node can start on them.

A *drive* is a folder in which the node stores objects. The data directory and each drive have a
lock file, which is locked with `flock`. The file describes the process that holds the lock, so that
a second start can name that process. A start calls `take`, and a running node calls `change` when
its drives change. The kernel frees the locks when the node's main process ends, however it ends.

The main process does not keep the lock files open itself. With an open file on a drive that hangs,
it might be unable to end or to restart, and would then keep the healthy drives locked too. Instead,
each lock is parked in a Unix socket:

1. The main process makes a socket pair for the folder, and keeps the receiving end.
2. The lock file is opened and locked, its descriptor is sent into the socket, and the file is
   closed. For a drive, a short-lived child process does this, so that only the child can hang.
3. Nobody ever receives the descriptor. The kernel keeps a descriptor in transit open, and its file
   locked, until the receiving end is closed.
"""

import errno
import fcntl
import json
import logging
import os
import secrets
import socket
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from enum import Enum, auto
from functools import partial
from pathlib import Path

from rs3gw.common import clock, file_locks, process_state, shared_state
from rs3gw.common.environment import silent_drives

logger = logging.getLogger(__name__)
FILE_NAME = ".rs3gw-lock"
# A node of release 0.5.0 has no lock file, but keeps a shared lock on this file of its data
# directory.
ANCHOR_NAME = "location.anchor"
# The description of the holder is padded to this size, so that it overwrites a longer, older one.
RECORD_BYTES = 512
# How often a busy lock is tried, and the pause between the tries. A process that only checks a
# lock, as `holder_of` does, holds it for a moment, and must not be taken for a running node.
TRIES, PAUSE_SECONDS = 4, 0.05


class Outcome(Enum):
    """The result of an attempt to lock a folder."""

    LOCKED = auto()
    IN_USE = auto()
    # The file system does not support locks.
    NO_LOCKS = auto()
    # The lock file cannot be opened, because the folder is absent, full, read-only or failing. The
    # node reports those problems elsewhere.
    NO_FILE = auto()


class _Locks:
    """The locks of this node. They live in its main process, and no child inherits them.

    Attributes:
        sockets: For each folder's path, the socket that keeps the folder's lock file open. A socket
            shows only that locking was tried. If the attempt failed, the socket is empty, and the
            folder is not tried again until it has been released.
        record: What is written into each lock file: a random `token` by which the node recognises
            its own locks, and the description of the `holder`.
    """

    def __init__(self) -> None:
        self.sockets: dict[str, socket.socket] = {}
        self.record: dict[str, str] = {}

    def take_later(self, paths: Sequence[str]) -> None:
        """Start to lock the given folders that have no socket yet, and return at once."""
        with _new_sockets(paths) as senders:
            # `start_each` calls the function for each path in a child process, and does not wait.
            silent_drives.start_each(list(senders), partial(_lock_and_report, senders))

    def release(self, paths: Sequence[str]) -> None:
        """Free the locks of these folders."""
        for path in paths:
            # Closing the socket closes the lock file that is in transit in it.
            if receiver := self.sockets.pop(path, None):
                receiver.close()


_locks = _Locks()
# A proxy through which the node's other processes call the `_locks` of the main process, which is
# also called the supervisor.
_locks_of_node = shared_state.in_supervisor(__name__, _locks)


def take(data_dir: str, drives: Sequence[str], purpose: str, seconds_max: float) -> bool:
    """Lock the folders of a node; return False if another process has locked any such folder.

    In that case all locks of this process are freed. A folder that cannot be locked for another
    reason, such as a file system without locks, stays unlocked, and the result is still True.

    Args:
        data_dir: The path of the data directory; "" if there is none to lock.
        purpose: Tells others what this process does, such as "serving at 127.0.0.1:9000".
        seconds_max: How long to wait for the drives. A drive that hangs counts as not in use.
    """
    _locks.record = {
        "token": _locks.record.get("token") or secrets.token_hex(8),
        "holder": f"process {os.getpid()} on {socket.gethostname()}, {purpose}, since "
        f"{clock.utcnow():%F %T} UTC",
    }
    paths = [data_dir, *drives] if data_dir else list(drives)
    with _new_sockets(paths) as senders:
        # `senders` has only the folders for which this process had no socket yet.
        lock = partial(_lock_and_report, senders)
        outcomes = [lock(data_dir)] if data_dir in senders else []
        if Outcome.IN_USE not in outcomes:
            # `ask_each` calls `lock` for each drive in a child process. A drive that hangs gives no
            # outcome.
            new_drives = [path for path in senders if path != data_dir]
            outcomes += silent_drives.ask_each(new_drives, lock, seconds_max)
    if Outcome.IN_USE in outcomes:
        release_all()
    return Outcome.IN_USE not in outcomes


# The decorator makes tests call this function when they reset the process between two nodes.
@process_state.on_reset
def release_all() -> None:
    """Free all locks of this process."""
    _locks.release(list(_locks.sockets))


# A forked child closes its copies of the sockets, so that the locks end with the main process. The
# locks stay, because the main process still has the sockets open.
os.register_at_fork(after_in_child=release_all)


def change(*, released: Sequence[str], kept: Sequence[str]) -> None:
    """Update the locks of a running node. Any process of the node may call this function.

    Args:
        released: The folders to unlock.
        kept: The folders that the node uses. Any new ones are locked in the background. If
            another node has locked one of them, this only logs a warning, unlike `take`.
    """
    _locks_of_node.release(released)
    _locks_of_node.take_later(kept)


def holder_of(folder: Path) -> str:
    """Describe the other process that has locked a folder; "" if no such process is known."""
    try:
        with (folder / FILE_NAME).open("rb") as file:
            is_free = file_locks.try_flock(file, fcntl.LOCK_SH)
        return "" if is_free else _other_holder(folder)
    except FileNotFoundError:
        # There is no lock file, but a node of release 0.5.0 may run here. If the file `ANCHOR_NAME`
        # can be locked, no such node runs. Closing the file frees this trial lock again.
        with suppress(OSError), (folder / ANCHOR_NAME).open("rb") as file:
            return "" if _try_lock(file.fileno()) else "a running process"
    except OSError:
        pass
    return ""


@contextmanager
def _new_sockets(paths: Sequence[str]) -> Iterator[dict[str, socket.socket]]:
    """Make a socket pair for each folder without a socket, and yield the sending ends by path.

    The sending ends are closed afterwards. The receiving ends stay in `_locks.sockets`.
    """
    senders = {}
    for path in paths:
        if path not in _locks.sockets:
            receiver, sender = socket.socketpair()
            _locks.sockets[path] = receiver
            senders[path] = sender
    try:
        yield senders
    finally:
        for sender in senders.values():
            sender.close()


def _lock_and_report(senders: Mapping[str, socket.socket], path: str) -> Outcome:
    """Lock one folder, and log a warning if the folder is in use or does not support locks."""
    outcome = _lock(Path(path), senders[path])
    if outcome is Outcome.NO_LOCKS:
        logger.warning(
            "the file system of %s has no locks, so this node cannot notice a second one there. "
            "Never start two nodes on it",
            path,
        )
    elif outcome is Outcome.IN_USE:
        logger.warning("%s is in use by another node (%s)", path, _other_holder(Path(path)))
    return outcome


def _lock(folder: Path, sender: socket.socket) -> Outcome:
    """Lock a folder, send the locked file into `sender`, and write the holder into the file."""
    # Try read-only access first, because a file that is open for writing keeps its file system from
    # being remounted read-only. NFS grants an exclusive lock only on a file that is open for
    # writing, and fails with EBADF otherwise. Only that error leads to the loop's second pass.
    for access in (os.O_RDONLY, os.O_RDWR):
        try:
            descriptor = os.open(folder / FILE_NAME, access | os.O_CREAT, 0o644)
        except OSError:
            return Outcome.NO_FILE
        try:
            if not _try_lock(descriptor):
                # This node may hold the lock itself, if two of its paths lead to one folder.
                return Outcome.IN_USE if _other_holder(folder) else Outcome.LOCKED
            socket.send_fds(sender, [b"lock"], [descriptor])
            break
        except OSError as error:
            needs_write_access = error.errno == errno.EBADF and access == os.O_RDONLY
            if not needs_write_access:
                return Outcome.NO_LOCKS
        finally:
            os.close(descriptor)
    # Overwrite the file in place, which also works on a full drive.
    with suppress(OSError), (folder / FILE_NAME).open("r+", encoding="ascii") as record:
        record.write(json.dumps(_locks.record).ljust(RECORD_BYTES))
    return Outcome.LOCKED


def _try_lock(descriptor: int) -> bool:
    """Lock an open file exclusively and return True; return False if it stays busy.

    Raises:
        OSError: The file system does not grant the lock at all.
    """
    for attempt in range(TRIES):
        clock.sleep(PAUSE_SECONDS if attempt else 0)
        if file_locks.try_flock(descriptor):
            return True
    return False


def _other_holder(folder: Path) -> str:
    """Describe the process that holds the lock of a folder; return "" if it is this node."""
    try:
        record = json.loads((folder / FILE_NAME).read_bytes())
        return "" if record["token"] == _locks.record.get("token") else str(record["holder"])
    except OSError, ValueError, TypeError, KeyError:
        return "a running process"
