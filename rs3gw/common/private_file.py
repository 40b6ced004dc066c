"""Small files that only the node's own user may read, and that survive a loss of power."""

import os
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path


def write_durably(target: Path, text: str, *, mode: int = 0o600) -> None:
    """Replace a file by one with this text; a crash leaves the old one or the new one."""
    target.parent.mkdir(parents=True, exist_ok=True)
    temporary = target.with_suffix(".new")
    with open(temporary, "w", encoding="utf-8", opener=_open_private) as file:
        if mode != 0o600:
            os.fchmod(file.fileno(), mode)
        file.write(text)
        file.flush()
        os.fsync(file.fileno())
    temporary.replace(target)
    if hasattr(os, "O_DIRECTORY"):
        sync_directory(target.parent)


def shred(file: Path) -> None:
    """Overwrite a small file with zeros and delete it, if it exists.

    An SSD or a copy-on-write file system may keep the former bytes for a while all the same.
    """
    with suppress(FileNotFoundError):
        with file.open("r+b") as opened:
            opened.write(bytes(os.fstat(opened.fileno()).st_size))
            opened.flush()
            os.fsync(opened.fileno())
        file.unlink()
        sync_directory(file.parent)


def sync_directory(directory: Path | str) -> None:
    """Make the names in a directory durable: a rename is lost at power loss without it."""
    fd = os.open(directory, os.O_RDONLY | os.O_DIRECTORY)
    try:
        os.fsync(fd)
    finally:
        os.close(fd)


@contextmanager
def locked_directory(directory: Path) -> Iterator[None]:
    """Lock out other threads and processes, without a file that another user could own."""
    # `rs3gw login` also runs on Windows, which has neither this nor O_DIRECTORY.
    import fcntl

    fd = os.open(directory, os.O_RDONLY | os.O_DIRECTORY)
    try:
        # NFS cannot lock a directory.
        with suppress(OSError):
            fcntl.flock(fd, fcntl.LOCK_EX)
        yield
    finally:
        os.close(fd)


def _open_private(name: str, flags: int) -> int:
    return os.open(name, flags, 0o600)
