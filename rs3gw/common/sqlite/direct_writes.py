"""Lets one large transaction write straight into an SQLite file, bypassing the write-ahead log.

A recovery uses this to load a whole database onto a disk that may be nearly full.
"""

import sqlite3
from collections.abc import Iterator
from contextlib import contextmanager, suppress

from django.db.backends.base.base import BaseDatabaseWrapper


@contextmanager
def without_log(connection: BaseDatabaseWrapper) -> Iterator[None]:
    """Use a rollback journal in this block, so that filling a new database needs its size once.

    With the write-ahead log, each page would be on the disk twice. If another connection is open,
    the log stays in use. After a crash, the next connection rolls back and returns to the log.
    """
    _set_journal_mode(connection, "DELETE")
    try:
        yield
    finally:
        _set_journal_mode(connection, "WAL")


def is_disk_full(error: BaseException) -> bool:
    """Return whether Django raised this error because SQLite found no room."""
    return getattr(error.__cause__, "sqlite_errorcode", None) == sqlite3.SQLITE_FULL


def _set_journal_mode(connection: BaseDatabaseWrapper, mode: str) -> None:
    """Set SQLite's journal mode if that is possible now; do nothing on PostgreSQL."""
    if connection.vendor == "sqlite":
        connection.ensure_connection()
        with suppress(sqlite3.OperationalError):
            connection.connection.execute(f"PRAGMA journal_mode={mode}").close()
