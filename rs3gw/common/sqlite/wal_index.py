"""The header of a SQLite database's `-shm` file, mapped into memory. Each commit changes it."""

import mmap
import os
import sqlite3
import threading

# Both copies of the header. The first ends with its checksum.
_HEADER_BYTES, _CHECKSUM = 96, slice(40, 48)


class WalIndex:
    """Closing that file would release all locks of this process on it, so it is never closed."""

    def __init__(self, path: str) -> None:
        # While a connection is open, SQLite neither deletes nor truncates the file.
        self._connection = sqlite3.connect(path, check_same_thread=False)
        try:
            self._connection.execute("PRAGMA data_version").fetchall()
            file = os.open(f"{os.path.realpath(path)}-shm", os.O_RDONLY | os.O_CLOEXEC)
        except (OSError, sqlite3.Error):
            self._connection.close()
            raise
        self.header = mmap.mmap(file, _HEADER_BYTES, access=mmap.ACCESS_READ)


_opening = threading.Lock()
opened: dict[str, WalIndex] = {}


def open_once(path: str) -> None:
    with _opening:
        if path not in opened:
            opened[path] = WalIndex(str(path))


def checksum(path: str) -> int:
    """Return a number for the last commit; 0 unless this process has opened the header."""
    index = opened.get(path)
    return int.from_bytes(index.header[_CHECKSUM], signed=True) if index else 0
