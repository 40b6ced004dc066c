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


def require_not_halted(file: Path) -> None:
    """Raise `OSError` if the file system of an existing file has stopped writing after an error.

    ext4 since Linux 6.12, and XFS, set no flag for that. Opening a file changes nothing.
    """
    try:
        os.close(os.open(file, os.O_WRONLY))
    except OSError as error:
        if error.errno in (errno.EROFS, errno.EIO):
            text = f"{file.parent} is read-only after an error. Check its disk and the kernel's log"
            raise OSError(error.errno, text) from None
