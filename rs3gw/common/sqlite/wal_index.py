"""Maps the header of an SQLite database's WAL index, the `-shm` file, into memory.

SQLite changes that header with each commit of any process. So reading the mapped header shows,
without a query or a system call, whether anything was committed since the last look.
`commit_detection` reads the whole header for that purpose, and `wal_sync` reads only its checksum.
See https://www.sqlite.org/walformat.html for the layout.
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

    Create instances only through `open_once`. The descriptor of the `-shm` file must never be
    closed, because closing any descriptor of a file releases all POSIX locks that this process has
    on the file, including SQLite's.

    Args:
        path: The path of the database itself, without `-shm`.
    """

    def __init__(self, path: str) -> None:
        # This connection is kept only to stay open. While a connection is open, SQLite neither
        # deletes nor truncates the `-shm` file.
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


# Keeps two threads from mapping the same header. The spare mapping would be garbage-collected,
# which closes its descriptor and so releases SQLite's locks.
_opening = threading.Lock()
# The headers that this process has mapped, by the path of their database.
opened: dict[str, WalIndex] = {}


def open_once(path: str) -> None:
    """Map the header of the database at `path`, unless this process has done so already."""
    with _opening:
        if path not in opened:
            opened[path] = WalIndex(str(path))


def checksum(path: str) -> int:
    """Return the checksum in a database's header, which changes with each commit.

    The result is 0 until `open_once` has mapped the header of the database at `path`.
    """
    index = opened.get(path)
    # The number is signed, so that callers can store it as a signed 64-bit integer.
    return int.from_bytes(index.header[_CHECKSUM], signed=True) if index else 0
