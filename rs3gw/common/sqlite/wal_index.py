"""Maps the header of an SQLite database's WAL index, the `-shm` file, into memory.

SQLite changes that header with each commit of any process. So reading the mapped header shows,
without a query or a system call, whether anything was committed since the last look. See
https://www.sqlite.org/walformat.html for the layout.
"""

import mmap
import os
import sqlite3
import threading

# SQLite stores the header of 48 bytes twice in a row, and both copies are mapped.
_HEADER_BYTES = 96
# The place of the checksum in the first copy.
_CHECKSUM = slice(40, 48)


class WalIndex:
    """The mapped `header` of one database's `-shm` file.

    The constructor takes the path of the database itself.

    The file is never closed, because closing any descriptor of a file releases all POSIX locks that
    this process has on the file, including SQLite's.
    """

    def __init__(self, path: str) -> None:
        # This connection is kept only to stay open. While it is, SQLite neither deletes nor
        # truncates the file.
        self._connection = sqlite3.connect(path, check_same_thread=False)
        try:
            # Any read makes SQLite create the `-shm` file if it is missing.
            self._connection.execute("PRAGMA data_version").fetchall()
            # SQLite puts that file beside the real database, not beside a symbolic link to it.
            descriptor = os.open(f"{os.path.realpath(path)}-shm", os.O_RDONLY | os.O_CLOEXEC)
        except OSError, sqlite3.Error:
            self._connection.close()
            raise
        self.header = mmap.mmap(descriptor, _HEADER_BYTES, access=mmap.ACCESS_READ)


# Keeps two threads from mapping the same header. The spare mapping would be closed when it is
# dropped, and so release the locks.
_opening = threading.Lock()
# The headers that this process has mapped, by the path of their database.
opened: dict[str, WalIndex] = {}


def open_once(path: str) -> None:
    """Map the header of the database at `path`, unless this process has done so already."""
    with _opening:
        if path not in opened:
            opened[path] = WalIndex(str(path))


def checksum(path: str) -> int:
    """Return the header's checksum, which changes with each commit; 0 if it is not mapped."""
    index = opened.get(path)
    # The number is signed, so that callers can store it as a signed 64-bit integer.
    return int.from_bytes(index.header[_CHECKSUM], signed=True) if index else 0
