"""The database connection of a thread, and hand-written statements on it.

A cursor of Django's costs several times what SQLite needs for a small statement, and one request
has a dozen of them. So on SQLite they go straight to the driver, through the same connection and
thus in the same transaction. What the framework does beside running them is left to it: waiting
for the write lock, counting queries in tests, PostgreSQL.
"""

import sqlite3
import threading
from collections.abc import Callable, Sequence
from datetime import UTC, datetime
from functools import lru_cache
from typing import Any

from django.db import DEFAULT_DB_ALIAS, OperationalError, connections
from django.db.backends.base.base import BaseDatabaseWrapper

Row = tuple[Any, ...]
# What SQLite's driver says of bytes that are no text.
_NO_TEXT = "Could not decode to UTF-8"
# Whatever is committed changes what a new transaction of PostgreSQL can see, and nothing else does.
_SNAPSHOT = "SELECT CAST(txid_current_snapshot() AS text)"


class _Own(threading.local):
    wrapper: BaseDatabaseWrapper | None = None


_own = _Own()


def own_connection() -> BaseDatabaseWrapper:
    """Return this thread's connection.

    Django looks through several layers for it, which costs as much as a small query.
    """
    wrapper = _own.wrapper
    if wrapper is None:
        wrapper = _own.wrapper = connections[DEFAULT_DB_ALIAS]
    return wrapper


def release_connections() -> None:
    """Give this thread's pooled connection back; SQLite's stays with its thread.

    Called at the end of a request, and by long-lived threads between two pieces of work.
    """
    wrapper = _own.wrapper or own_connection()
    if wrapper.vendor != "sqlite" and not wrapper.in_atomic_block:
        wrapper.close()


def wait_for_sync() -> None:
    """Wait until all that was read so far survives a loss of power.

    Call it before anything leaves the node or is deleted because of what the database says: SQLite
    shows commits of the data path a moment before they are synced.

    Raises:
        OperationalError: The disk fails.
    """
    wrapper: Any = _own.wrapper or own_connection()
    if wrapper.vendor == "sqlite":
        wrapper.wait_for_sync()


def fetch_all(statement: str, parameters: Sequence[Any]) -> list[Row]:
    """Run a query and return its rows.

    Args:
        statement: SQL that both databases understand, with `%s` for each parameter.
        parameters: Their values.
    """
    try:
        cursor = _run(statement, parameters)
        if cursor is not None:
            return cursor.fetchall()
        with own_connection().cursor() as slow:
            slow.execute(statement, parameters)
            return list(slow.fetchall())
    except (sqlite3.OperationalError, OperationalError) as error:
        return _fetch_torn(statement, parameters, error)


def fetch_in(statement: str, parameters: Sequence[Any], wanted: Sequence[Any]) -> list[Row]:
    """Run a query that ends in `IN`, for at most a few hundred values, and return its rows.

    Args:
        statement: As for `fetch_all`.
        parameters: Values of the marks in it.
        wanted: What the last column may be.
    """
    if not wanted:
        return []
    # Some are asked for twice, so that there are few statements to parse and to remember.
    spare = (1 << (len(wanted) - 1).bit_length()) - len(wanted)
    marks = ", ".join(["%s"] * (len(wanted) + spare))
    return fetch_all(f"{statement} ({marks})", (*parameters, *wanted, *[wanted[0]] * spare))


def execute_many(statement: str, parameters: Sequence[Sequence[Any]]) -> None:
    """Run a statement that returns nothing once for each of these sets of parameters."""
    if parameters and _run(statement, parameters, sqlite3.Connection.executemany) is None:
        with own_connection().cursor() as slow:
            slow.executemany(statement, parameters)


def fetch_one(statement: str, parameters: Sequence[Any]) -> Row | None:
    """Run a query and return its first row, None when there is none."""
    try:
        cursor = _run(statement, parameters)
        if cursor is not None:
            row: Row | None = cursor.fetchone()
            # Until it is closed, a query that has more rows keeps an old state of the database.
            cursor.close()
            return row
        with own_connection().cursor() as slow:
            slow.execute(statement, parameters)
            found: Row | None = slow.fetchone()
            return found
    except (sqlite3.OperationalError, OperationalError) as error:
        return next(iter(_fetch_torn(statement, parameters, error)), None)


def _fetch_torn(statement: str, parameters: Sequence[Any], error: Exception) -> list[Row]:
    """Read again what has bytes that are no text, with a surrogate for each of them.

    So a reader who knows what the row should be can say which one is damaged. Any other error is
    raised again.
    """
    if _NO_TEXT not in str(error) or not statement.startswith("SELECT"):
        raise error
    raw: sqlite3.Connection = own_connection().connection
    raw.text_factory = lambda data: data.decode(errors="surrogateescape")
    try:
        return raw.execute(_marked(statement), parameters).fetchall()
    finally:
        raw.text_factory = str


def execute(statement: str, parameters: Sequence[Any]) -> None:
    """Run a statement that returns nothing."""
    if _run(statement, parameters) is None:
        with own_connection().cursor() as slow:
            slow.execute(statement, parameters)


def insert(statement: str, parameters: Sequence[Any]) -> int:
    """Insert one row and return its id."""
    # For RETURNING, SQLite builds a temporary table each time.
    cursor = _run(statement, parameters)
    if cursor is not None:
        return cursor.lastrowid or 0
    return int(fetch_all(f"{statement} RETURNING id", parameters)[0][0])


def moment(value: Any) -> datetime:
    """Return a time that a statement has read: SQLite keeps it as text, in UTC."""
    found = datetime.fromisoformat(value) if isinstance(value, str) else value
    return found if found.tzinfo else found.replace(tzinfo=UTC)


def _run(
    statement: str,
    parameters: Sequence[Any],
    run: Callable[..., sqlite3.Cursor] = sqlite3.Connection.execute,
) -> sqlite3.Cursor | None:
    """Run a statement at once, or return None when that is for Django to do."""
    wrapper = _own.wrapper or own_connection()
    if (
        wrapper.vendor != "sqlite"
        or wrapper.force_debug_cursor
        or wrapper.execute_wrappers
        or wrapper.needs_rollback
    ):
        return None
    if wrapper.connection is None:
        wrapper.ensure_connection()
    raw: sqlite3.Connection = wrapper.connection
    wrapper.has_read = True  # type: ignore[attr-defined]
    # A write by itself has to wait for the lock of all writers.
    if not raw.in_transaction and not statement.startswith("SELECT"):
        return None
    try:
        return run(raw, _marked(statement), parameters)
    except sqlite3.Error:
        with wrapper.wrap_database_errors:
            raise


@lru_cache(maxsize=512)
def _marked(statement: str) -> str:
    """Return a statement as SQLite's driver wants it, with `?` for each parameter."""
    return statement.replace("%s", "?").replace("%%", "%")


class _Onlooker:
    """A connection to SQLite that writes nothing, so it sees that any other one has committed."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._path = ""
        self._connection: sqlite3.Connection | None = None

    def look(self, path: str) -> object:
        """Return a number that changes with each commit of others."""
        with self._lock:
            if self._connection is None or self._path != path:
                if self._connection is not None:
                    self._connection.close()
                self._connection = sqlite3.connect(path, check_same_thread=False)
                self._path = path
            [version] = self._connection.execute("PRAGMA data_version").fetchone()
            return path, id(self._connection), version


_onlooker = _Onlooker()


def mark() -> object | None:
    """Return a mark of what is committed: while it is the same, every query finds the same.

    Take it before the queries whose outcome is to be remembered. It is None, and says nothing,
    within a transaction, for that sees what it has written itself.
    """
    connection: Any = own_connection()
    if connection.in_atomic_block:
        return None
    if connection.vendor != "sqlite":
        with connection.cursor() as cursor:
            cursor.execute(_SNAPSHOT)
            return str(cursor.fetchone()[0])
    name = str(connection.settings_dict["NAME"])
    return None if connection.is_in_memory_db() else _onlooker.look(name)
