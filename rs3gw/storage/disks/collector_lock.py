"""Keeps those who delete bodies apart from those who need all to stay, such as a backup.

Any number of either kind may run at once. Each kind shares a lock on one byte of a file.
"""

import fcntl
import os
import struct
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import IO

from django.conf import settings

from rs3gw.common import file_locks
from rs3gw.storage.disks import backup_holds, body_locations

LOCK_NAME = "collector.lock"
_PAUSING, _DELETING = 0, 1
_FLOCK = struct.Struct("hhqqi4x")


def lock_path() -> Path:
    return Path(settings.RS3GW_DATA_DIR) / LOCK_NAME


@contextmanager
def pause_collection() -> Iterator[None]:
    """Keep all bodies while the context is open; it waits for the deletes that have begun."""
    with lock_path().open("a+") as file:
        _request(file, fcntl.F_OFD_SETLK, fcntl.F_RDLCK, _PAUSING)
        _request(file, fcntl.F_OFD_SETLKW, fcntl.F_WRLCK, _DELETING)
        _request(file, fcntl.F_OFD_SETLK, fcntl.F_UNLCK, _DELETING)
        yield


@contextmanager
def try_collector_lock(*, heeds_region: bool = True) -> Iterator[bool]:
    """Take the lock for deleting bodies without waiting; its value is whether that worked."""
    if not body_locations.is_whole() or (heeds_region and backup_holds.holds_all_bodies()):
        yield False
        return
    with lock_path().open("a+") as file:
        request = _FLOCK.pack(fcntl.F_RDLCK, os.SEEK_SET, _DELETING, 1, 0)
        is_free = file_locks.try_range(file, request) and not _is_paused(file)
        if not is_free:
            file.close()
        yield is_free


def is_paused() -> bool:
    with lock_path().open("a+") as file:
        return _is_paused(file)


def _is_paused(file: IO[str]) -> bool:
    return _request(file, fcntl.F_OFD_GETLK, fcntl.F_WRLCK, _PAUSING) != fcntl.F_UNLCK


def _request(file: IO[str], command: int, kind: int, byte: int) -> int:
    answer = fcntl.fcntl(file, command, _FLOCK.pack(kind, os.SEEK_SET, byte, 1, 0))
    return int(_FLOCK.unpack(answer)[0])
