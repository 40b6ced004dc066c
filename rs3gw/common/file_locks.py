"""Takes locks on open files without waiting.

A busy lock fails with EAGAIN on most file systems, but with EACCES on SMB shares, as POSIX allows.
Any other error is raised: the file system then grants no lock at all.
"""

import errno
import fcntl
from collections.abc import Callable
from typing import IO, Any

type OpenFile = int | IO[Any]


def try_flock(file: OpenFile, kind: int = fcntl.LOCK_EX) -> bool:
    """Lock a whole file; return False if another holder has a lock that conflicts."""
    return _is_granted(lambda: fcntl.flock(file, kind | fcntl.LOCK_NB))


def try_range(file: OpenFile, request: bytes) -> bool:
    """Lock the bytes that a `struct flock` names; return False if another holder has them."""
    return _is_granted(lambda: fcntl.fcntl(file, fcntl.F_OFD_SETLK, request))


def _is_granted(lock: Callable[[], object]) -> bool:
    try:
        lock()
    except OSError as error:
        if error.errno in {errno.EAGAIN, errno.EACCES}:
            return False
        raise
    return True
