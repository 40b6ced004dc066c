"""Deletes the temporary files of transfers that will never end.

A file has the token of its process in its name, and each process holds a lock on its token. So the
files of a crashed process are known at once, also beside other processes and containers.
"""

import atexit
import os
import re
import secrets
from contextlib import suppress
from functools import cache, partial
from itertools import count

from django.conf import settings

from rs3gw.common import clock, node_confirmation
from rs3gw.common.named_locks import NamedLock
from rs3gw.storage.disks.body_folders import Folder, Wait, working_folders
from rs3gw.storage.disks.body_locations import LOCK_NAME
from rs3gw.storage.disks.waiting_deletes import GRACE_SECONDS_MAX

# The names of the marks of `shown_bodies` begin with this.
SHOWN_PREFIX = "shown-"
# Any process may continue to use files with these prefixes, even after a restart.
_RESUMABLE = ("pieces-", SHOWN_PREFIX)
_NEW_NAME = re.compile(r"new-[0-9a-f]{16}-[0-9a-f]{16}")
# Tells the files of one process apart. A random number would cost a system call for each file.
_file_numbers = count()


def new_name() -> str:
    """Return a name for a temporary file of this process."""
    return f"new-{_own_token(os.getpid(), settings.RS3GW_DATA_DIR)}-{next(_file_numbers):016x}"


def is_new_name(name: str) -> bool:
    """Return whether a name has the form that `new_name` gives to temporary files."""
    return _NEW_NAME.fullmatch(name) is not None


@cache
def _own_token(*_: object) -> str:
    token = secrets.token_hex(8)
    lock = NamedLock(LOCK_NAME, f"new-{token}")
    with suppress(OSError):
        lock.acquire()
    atexit.register(lock.release)
    return token


def has_live_writer(name: str) -> bool:
    """Return whether the process that has created a temporary file is still running."""
    lock = NamedLock(LOCK_NAME, name.rpartition("-")[0])
    is_free = lock.acquire()
    lock.release()
    return not is_free


def delete_at_start() -> None:
    # The original of a restored or copied node may use the same disks.
    for folder in working_folders() if node_confirmation.is_confirmed() else ():
        with suppress(OSError):
            delete(folder, partial_before=0.0, others_before=0.0)


def delete(folder: Folder, *, partial_before: float, others_before: float) -> None:
    """Delete the files of dead processes, and those last written before these Unix times."""
    for name in folder.list_names("incoming"):
        path, is_resumable = folder.incoming / name, name.startswith(_RESUMABLE)
        if is_resumable or has_live_writer(name):
            if not (status := folder.stat(path, Wait.BRIEFLY)):
                continue
            is_old = status.st_mtime < (partial_before if is_resumable else others_before)
            # A file that a wrong clock has dated in the future would never get old. So it is
            # deleted, and its transfer can begin again.
            is_misdated = is_resumable and status.st_mtime > clock.now() + GRACE_SECONDS_MAX
            if not (is_old or is_misdated):
                continue
        folder.run(partial(path.unlink, missing_ok=True))
