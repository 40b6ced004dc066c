"""Syncs and file locks that take simulated time, and what a loss of power does to new files."""

import fcntl
import os
import random
import stat
from contextlib import suppress

from tests.life.simulated.timeline import timeline
from tests.life.simulated.turns import turns

SYNC_SECONDS = (0.0002, 0.004)
LOCK_RETRY_SECONDS = 0.002
# Linux has written a file by then, even without a sync.
WRITEBACK_SECONDS = 30
# The exit status of a process without power.
POWER_LOST = 137
_flock = fcntl.flock
_created_at, _unsynced_names = {}, {}


def _inode(file):
    status = os.stat(file)  # noqa: PTH116
    return status.st_dev, status.st_ino


def sync(file):
    if timeline.hardware.count_sync():
        lose_power()
    _created_at.pop(_inode(file if isinstance(file, int) else file.fileno()), None)
    turns.sleep(random.uniform(*SYNC_SECONDS))


def lose_power(*_):
    """End this process. A new file that got its name without a sync is left empty."""
    for path, inode in _unsynced_names.items():
        is_recent = timeline.now - _created_at.get(inode, -WRITEBACK_SECONDS) < WRITEBACK_SECONDS
        with suppress(OSError):
            if is_recent and _inode(path) == inode:
                os.truncate(path, 0)
    os._exit(POWER_LOST)


def _noting_creation(open_file):
    def noting(path, flags, *rest, **options):
        file = open_file(path, flags, *rest, **options)
        if flags & os.O_EXCL and stat.S_ISREG(os.fstat(file).st_mode):
            _created_at[_inode(file)] = timeline.now
        return file

    return noting


def _noting_name(rename):
    def noting(source, target):
        rename(source, target)
        if (inode := _inode(target)) in _created_at:
            _unsynced_names[target] = inode

    return noting


def flock(file, operation):
    while True:
        try:
            return _flock(file, operation | fcntl.LOCK_NB)
        except BlockingIOError:
            if operation & fcntl.LOCK_NB:
                raise
        turns.sleep(LOCK_RETRY_SECONDS)


def install():
    os.fsync = os.fdatasync = sync
    os.open = _noting_creation(os.open)
    os.rename, os.replace = _noting_name(os.rename), _noting_name(os.replace)
    # It guards the memory that the processes of a node share. Here a node is one process.
    fcntl.flock, fcntl.lockf = flock, lambda *_: None
