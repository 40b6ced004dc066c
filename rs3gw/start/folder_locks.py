"""Lets one running node own its data directory and its drives, by a lock file in each folder.

The kernel frees the locks when the node's main process ends, however it ends. The file says who
holds its lock, so that a second start can name the owner.

A process that has a file open on a drive that hangs may be unable to end or to restart, and would
then keep the locks of the healthy drives too. So the main process keeps none of these files open.
Each locked file is sent into a socket of the main process, for a drive by a short-lived child. The
file stays unread in that socket, and locked, until the socket is closed.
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

from rs3gw.common import clock, process_state, shared_state
from rs3gw.common.environment import silent_drives

logger = logging.getLogger(__name__)
FILE_NAME = ".rs3gw-lock"
# A node of 0.5.0 has no lock file, but keeps a shared lock on this file of its data directory.
ANCHOR_NAME = "location.anchor"
RECORD_BYTES = 512
# Whoever only looks at a lock holds it for a moment, so a busy lock is tried again.
TRIES, PAUSE_SECONDS = 4, 0.05


class Outcome(Enum):
    """The result of an attempt to lock a folder."""

    LOCKED = auto()
    IN_USE = auto()
    NO_LOCKS = auto()
    # The folder is absent, full, read-only or failing, which the node reports by itself.
    NO_FILE = auto()


class _Locks:
    """The locks of this node. They live in its main process, and no child inherits them."""

    def __init__(self) -> None:
        self.sockets: dict[str, socket.socket] = {}
        self.record: dict[str, str] = {}

    def take_later(self, paths: Sequence[str]) -> None:
        """Lock these folders too, without waiting for their drives."""
        with _new_sockets(paths) as senders:
            silent_drives.start_each(list(senders), partial(_lock_and_report, senders))

    def release(self, paths: Sequence[str]) -> None:
        """Free the locks of these folders."""
        for path in paths:
            if kept := self.sockets.pop(path, None):
                kept.close()


_locks = _Locks()
_locks_of_node = shared_state.in_supervisor(__name__, _locks)


def take(data_dir: str, drives: Sequence[str], purpose: str, seconds_max: float) -> bool:
    """Lock the folders of a node; return False, and hold none, if another process has any.

    Args:
        data_dir: "" if there is none to lock.
        purpose: Tells others what this process does, such as "serving at 127.0.0.1:9000".
        seconds_max: How long to wait for a drive. A silent drive is left out.
    """
    _locks.record = {
        "token": _locks.record.get("token") or secrets.token_hex(8),
        "holder": f"process {os.getpid()} on {socket.gethostname()}, {purpose}, since "
        f"{clock.utcnow():%F %T} UTC",
    }
    with _new_sockets([*filter(None, [data_dir]), *drives]) as senders:
        lock = partial(_lock_and_report, senders)
        outcomes = [lock(data_dir)] if data_dir in senders else []
        if Outcome.IN_USE not in outcomes:
            others = [one for one in senders if one != data_dir]
            outcomes += silent_drives.ask_each(others, lock, seconds_max)
    if Outcome.IN_USE in outcomes:
        release_all()
    return Outcome.IN_USE not in outcomes


@process_state.on_reset
def release_all() -> None:
    """Free all locks of this process."""
    _locks.release(list(_locks.sockets))


os.register_at_fork(after_in_child=release_all)


def change(*, released: Sequence[str], kept: Sequence[str]) -> None:
    """Let the main process free some folders, and then lock those of `kept` that it lacks."""
    _locks_of_node.release(released)
    _locks_of_node.take_later(kept)


def holder_of(folder: Path) -> str:
    """Describe the other process that owns a folder; return "" if none does, or none can."""
    try:
        with (folder / FILE_NAME).open("rb") as file:
            fcntl.flock(file, fcntl.LOCK_SH | fcntl.LOCK_NB)
    except BlockingIOError:
        return _other_holder(folder)
    except FileNotFoundError:
        with suppress(OSError), (folder / ANCHOR_NAME).open("rb") as file:
            return "" if _try_lock(file.fileno()) else "a running process"
    except OSError:
        pass
    return ""


@contextmanager
def _new_sockets(paths: Sequence[str]) -> Iterator[dict[str, socket.socket]]:
    """Make a socket for each folder that has none, and yield the ends that send into them."""
    senders = {}
    for path in paths:
        if path not in _locks.sockets:
            _locks.sockets[path], senders[path] = socket.socketpair()
    try:
        yield senders
    finally:
        for sender in senders.values():
            sender.close()


def _lock_and_report(senders: Mapping[str, socket.socket], path: str) -> Outcome:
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
    """Lock a folder, and hand the lock to the process that has the other end of the socket."""
    # A file that is open for writing keeps its file system from being remounted read-only. But NFS
    # locks no other file.
    for access in (os.O_RDONLY, os.O_RDWR):
        try:
            file = os.open(folder / FILE_NAME, access | os.O_CREAT, 0o644)
        except OSError:
            return Outcome.NO_FILE
        try:
            if not _try_lock(file):
                # One folder may have two paths.
                return Outcome.IN_USE if _other_holder(folder) else Outcome.LOCKED
            socket.send_fds(sender, [b"lock"], [file])
            break
        except OSError as error:
            if error.errno != errno.EBADF or access == os.O_RDWR:
                return Outcome.NO_LOCKS
        finally:
            os.close(file)
    # In place, so that a full drive takes it too.
    with suppress(OSError), (folder / FILE_NAME).open("r+", encoding="ascii") as record:
        record.write(json.dumps(_locks.record).ljust(RECORD_BYTES))
    return Outcome.LOCKED


def _try_lock(file: int) -> bool:
    """Return whether the lock was free; raise `OSError` if the file system has no locks."""
    for attempt in range(TRIES):
        clock.sleep(PAUSE_SECONDS if attempt else 0)
        with suppress(BlockingIOError):
            fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
            return True
    return False


def _other_holder(folder: Path) -> str:
    """Describe the process that holds the lock of a folder; return "" if it is this node."""
    try:
        record = json.loads((folder / FILE_NAME).read_bytes())
        return "" if record["token"] == _locks.record.get("token") else str(record["holder"])
    except (OSError, ValueError, TypeError, KeyError):
        return "a running process"
