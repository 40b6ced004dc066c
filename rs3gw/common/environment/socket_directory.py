"""Where the processes of a node keep their Unix sockets and named pipes.

That is `run` in the data directory, unless its file system has no such files, like SMB, exFAT and
the shared folders of virtual machines. The start then makes a private folder in memory, and every
process that finds this folder uses it.
"""

import errno
import hashlib
import os
import secrets
import socket
import stat
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from functools import cache
from pathlib import Path

from rs3gw.common import path_checks

# Unlike /tmp, services with systemd's PrivateTmp share it.
MEMORY = Path("/dev/shm")  # noqa: S108  (owner and mode of the folder are checked)
_DISK_TROUBLE = frozenset({errno.ENOSPC, errno.EDQUOT, errno.EROFS})


@cache
def socket_directory(data_dir: Path) -> Path:
    """Return the folder, which may not exist yet."""
    substitute = _substitute(data_dir)
    with suppress(OSError):
        found = substitute.lstat()
        is_private = stat.S_ISDIR(found.st_mode) and not found.st_mode & 0o077
        if is_private and found.st_uid in {os.geteuid(), data_dir.stat().st_uid}:
            return substitute
    return data_dir / "run"


def choose_socket_directory(data_dir: Path) -> None:
    """Try the data directory, and make the substitute if it is needed; for a starting node."""
    # The start itself reports a data directory that cannot be used.
    with suppress(OSError):
        data_dir.mkdir(mode=0o700, parents=True, exist_ok=True)
        tried = data_dir / "run" if path_checks.is_dir(data_dir / "run") else data_dir
        if os.access(tried, os.W_OK) and _refuses_special_files(tried):
            _substitute(data_dir).mkdir(mode=0o700)
    socket_directory.cache_clear()


def _substitute(data_dir: Path) -> Path:
    parent = MEMORY if os.access(MEMORY, os.W_OK) else Path(os.environ.get("TMPDIR") or "/tmp")  # noqa: S108
    return parent / f"rs3gw-run-{hashlib.sha256(bytes(data_dir)).hexdigest()[:16]}"


def _refuses_special_files(directory: Path) -> bool:
    path = directory / f"probe-{secrets.token_hex(8)}"
    try:
        os.mkfifo(path, 0o600)
        path.unlink()
        with socket.socket(socket.AF_UNIX) as probe, short_socket_path(path) as address:
            probe.bind(address)
    except OSError as error:
        return error.errno not in _DISK_TROUBLE
    finally:
        path.unlink(missing_ok=True)
    return False


@contextmanager
def short_socket_path(path: Path) -> Iterator[str]:
    """Yield a short name of a path: the address of a socket has at most 107 bytes."""
    directory = os.open(path.parent, os.O_PATH | os.O_DIRECTORY)
    try:
        yield f"/proc/self/fd/{directory}/{path.name}"
    finally:
        os.close(directory)
