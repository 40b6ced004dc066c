"""Keeps unfinished files open, so that Linux remembers their write errors until they are synced.

Linux writes a file's pages in the background, and records a failure in the file's inode, where the
next `fsync` finds it. But if no process has the file open, Linux may evict the inode from memory.
The error is then lost, and `fsync` succeeds although bytes are missing.

`segment_writes` writes a large file in *segments*, and opens and closes the file for each segment.
Any process of the node may write the later segments. So the process that creates the file *holds*
it: that process keeps one descriptor open until the file is deleted, or is finished (synced and
moved to its final path). It also takes a lock on the file, only to show the other processes that
the file is held. A file that nobody holds, for example because its creator had no descriptor to
spare, must be synced after every segment.
"""

import errno
import fcntl
import os
import resource
import struct
import threading
from contextlib import suppress

from rs3gw.common import process_state

# A process holds at most this many files.
FILES_MAX = 1024
# Held files may also take at most one in this many of the descriptors that the process may open,
# which leaves the rest to its connections.
_OPEN_FILES_PER_HELD_FILE = 8
# How often a process looks for held files that another process has finished or deleted.
CHECK_SECONDS = 2.0
# With these errors, a file's disk has failed, and the file cannot be finished.
_DISK_FAILURES = frozenset({errno.EIO, errno.EROFS, errno.ENODEV, errno.ENOTCONN, errno.ESTALE})
# The layout of C's `struct flock`. The fields are: type, whence, start, length and process ID.
_FLOCK = struct.Struct("hhqqi4x")
# The lock that shows that a file is held. It covers one byte far beyond the end of any file,
# because on SMB a lock on the file's contents would block other writers. It is taken as an "open
# file description" (OFD) lock, which lasts as long as the held descriptor. An ordinary POSIX lock
# would end as soon as the process closes any other descriptor of the file.
_HOLDERS_LOCK = _FLOCK.pack(fcntl.F_WRLCK, os.SEEK_SET, 2**62, 1, 0)

# Guards changes of the two collections below. It has nothing to do with the lock on a file.
_lock = threading.Lock()
# The descriptor of each held file, by the file's path.
_descriptors: dict[str, int] = {}
# The folders for which a thread runs `_watch`.
_watched_folders: set[str] = set()


def hold(path: str, descriptor: int) -> None:
    """Keep a new file open, if this process has a descriptor to spare. `is_held` tells the result.

    The caller still closes its own `descriptor`.
    """
    soft_limit, _ = resource.getrlimit(resource.RLIMIT_NOFILE)
    if len(_descriptors) >= min(FILES_MAX, soft_limit // _OPEN_FILES_PER_HELD_FILE):
        return
    try:
        kept = os.dup(descriptor)
    except OSError:
        return
    folder = path.rpartition("/")[0]
    try:
        with _lock:
            _descriptors[path] = kept
            if folder not in _watched_folders:
                threading.Thread(target=_watch, args=[folder], name="held", daemon=True).start()
                _watched_folders.add(folder)
        fcntl.fcntl(kept, fcntl.F_OFD_SETLK, _HOLDERS_LOCK)
    except OSError, RuntimeError:
        # The file system has no locks, or the process may start no more threads.
        release(path)


def is_held(path: str, descriptor: int) -> bool:
    """Return whether this process or another one holds the file, which is open as `descriptor`."""
    if path in _descriptors:
        return True
    try:
        # Ask which lock would conflict with the holder's lock. This does not take a lock.
        conflicting_lock = fcntl.fcntl(descriptor, fcntl.F_OFD_GETLK, _HOLDERS_LOCK)
    except OSError:
        return False
    lock_type, *_ = _FLOCK.unpack(conflicting_lock)
    return bool(lock_type != fcntl.F_UNLCK)


def release(path: str) -> None:
    """Close a file that is synced or deleted. Nothing happens if this process does not hold it."""
    with _lock:
        descriptor = _descriptors.pop(path, None)
    if descriptor is not None:
        with suppress(OSError):
            os.close(descriptor)


@process_state.on_reset
def _release_all() -> None:
    """Close all files that this process holds. This runs when a test resets the process's state."""
    for path in list(_descriptors):
        release(path)


def _watch(folder: str) -> None:
    """Poll a folder's held files and release those that have ended; return when none is left.

    Another process may finish or delete a file without telling its holder. A file that stays open
    keeps its space after it was deleted, and prevents the unmounting of its disk. Each folder has a
    thread of its own, so that a disk that hangs does not delay the others.
    """
    while True:
        # Nobody sets this event, so this only sleeps.
        threading.Event().wait(CHECK_SECONDS)
        with _lock:
            paths = [path for path in _descriptors if path.rpartition("/")[0] == folder]
            if not paths:
                _watched_folders.discard(folder)
                return
        for path in paths:
            _release_if_ended(path)


def _release_if_ended(path: str) -> None:
    """Release a file if it was moved into place or deleted, or if its disk has failed.

    On a failed disk, the file is also deleted if that is possible.
    """
    try:
        # Opening the file for writing shows whether it is still there, and whether its disk works.
        os.close(os.open(path, os.O_WRONLY))
    except FileNotFoundError:
        release(path)
    except OSError as error:
        if error.errno in _DISK_FAILURES:
            # Once the file is closed, Linux may forget its write errors. Delete it, so that nobody
            # can finish it if the disk recovers.
            with suppress(OSError):
                os.unlink(path)  # noqa: PTH108
            release(path)
