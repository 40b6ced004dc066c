"""Lets one large transaction write straight into an SQLite file, bypassing the write-ahead log.

`rs3gw.backup.services` uses `without_log` when a recovery loads a whole database from a backup onto
a disk that may be nearly full. It uses `is_disk_full` to recognise that the database did not fit.
"""

import sqlite3
from collections.abc import Iterator
from contextlib import contextmanager, suppress

from django.db.backends.base.base import BaseDatabaseWrapper


@contextmanager
def without_log(connection: BaseDatabaseWrapper) -> Iterator[None]:
    """Switch SQLite from the write-ahead log (WAL) to a rollback journal for the `with` block.

    With the WAL, each new page is on the disk twice: in the log and in the database file. With a
    rollback journal, filling an empty database needs only about as much space as the database.

    SQLite refuses the switch while another connection is open, and the block then runs with the
    WAL. After a crash in the block, the next connection rolls back and switches to the WAL again.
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
    """Set SQLite's journal mode; do nothing if SQLite refuses, or if the database is PostgreSQL.

    The mode "DELETE" is SQLite's name for the ordinary rollback journal.
    """
    if connection.vendor == "sqlite":
        connection.ensure_connection()
        with suppress(sqlite3.OperationalError):
            connection.connection.execute(f"PRAGMA journal_mode={mode}").close()
