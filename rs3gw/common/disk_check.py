"""Notices a disk that is read-only or gone. It asks only the kernel, so the disk can sleep."""

import errno
import os
from pathlib import Path


def require_writable(directory: Path) -> None:
    """Raise `OSError` if files cannot be created in a directory."""
    # Linux remounts a file system read-only after errors of its disk.
    if os.statvfs(directory).f_flag & os.ST_RDONLY:
        raise OSError(errno.EROFS, f"{directory} is read-only. Check its disk and the kernel's log")
    if not os.access(directory, os.W_OK | os.X_OK):
        raise OSError(errno.EACCES, f"{directory} is not writable. Check its disk and permissions")
