"""Locks a table on a node that is serving, without holding up its writes for long."""

from contextlib import suppress

from django.db import OperationalError, connection, transaction

from rs3gw.common import clock, database

# PostgreSQL cancels an automatic vacuum once it has blocked another lock for a second.
VACUUM_WAIT_MS = 3000
# While a lock waits for open writes, all new writes wait behind it.
WRITERS_WAIT_MS = 50
PAUSE_SECONDS = 0.2
RETRIES_MAX = 10


def keep_writers_out(table: str) -> None:
    """Wait for the open writes to a table, and hold up new ones until the transaction ends.

    On SQLite, each transaction does that anyway.

    Raises:
        OperationalError: A long write or a vacuum keeps the table busy.
    """
    if connection.vendor == "sqlite":
        return
    _lock(table, "SHARE UPDATE EXCLUSIVE", VACUUM_WAIT_MS)
    for _ in range(RETRIES_MAX):
        with suppress(OperationalError), transaction.atomic():
            _lock(table, "SHARE ROW EXCLUSIVE", WRITERS_WAIT_MS)
            return
        clock.sleep(PAUSE_SECONDS)
    _lock(table, "SHARE ROW EXCLUSIVE", WRITERS_WAIT_MS)


def _lock(table: str, mode: str, timeout_ms: int) -> None:
    database.execute(f"SET LOCAL lock_timeout = {timeout_ms}", ())
    database.execute(f"LOCK TABLE {table} IN {mode} MODE", ())
