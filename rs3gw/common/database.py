"""The database connection of a thread, and hand-written statements on it.

Django's cursor costs several times as much as a small statement. So these statements go
straight to the driver, on Django's connection and in its transaction. Django still runs them when
they need SQLite's writer lock, and when a test counts queries.
"""

import sqlite3
import threading
from collections.abc import Callable, Sequence
from datetime import UTC, datetime
from functools import lru_cache
from typing import Any

from django.db import DEFAULT_DB_ALIAS, OperationalError, connections, transaction
from django.db.backends.base.base import BaseDatabaseWrapper

from rs3gw.common import traffic_tables
from rs3gw.common.slots import Slot
from rs3gw.common.sql_statements import only_reads

Row = tuple[Any, ...]
# The SQLite driver's error for invalid UTF-8.
_INVALID_UTF8 = "Could not decode to UTF-8"
# Waits until all commits are in the journal, the log of changed rows on the node's object disks. It
# returns at once on a node that keeps no journal.
write_journal: Slot[[], None] = Slot()


class _ThreadState(threading.local):
    wrapper: BaseDatabaseWrapper | None = None


_own = _ThreadState()


def thread_connection() -> BaseDatabaseWrapper:
    """Return this thread's connection.

    Django looks through several layers for it, which costs as much as a small query.
    """
    wrapper = _own.wrapper
    if wrapper is None:
        wrapper = _own.wrapper = connections[DEFAULT_DB_ALIAS]
    return wrapper


def release_connections() -> None:
    """Return this thread's connection to the pool; SQLite's stays with its thread.

    Called at the end of a request, and by long-lived threads between two pieces of work.
    """
    wrapper = _own.wrapper or thread_connection()
    if wrapper.vendor != "sqlite" and wrapper.connection and not wrapper.in_atomic_block:
        wrapper.close()


def release_while_waiting() -> None:
    """Like `release_connections`, also for SQLite: thousands of threads may wait for clients."""
    wrapper: Any = _own.wrapper or thread_connection()
    if wrapper.connection is None:
        return
    if wrapper.vendor == "sqlite":
        wrapper.share_connection()
    else:
        release_connections()


def wait_for_sync() -> None:
    """Wait until all commits so far would survive a power cut, and with a journal a lost database.

    Call this before anything leaves the node, or is deleted, because of what the database says.

    Raises:
        OperationalError: The disk fails.
    """
    wait_for_local_sync()
    write_journal()


def wait_for_local_sync() -> None:
    """Wait until all commits so far are synced in the database, without writing the journal.

    This is needed because SQLite shows some commits to other connections before they are synced.
    """
    wrapper: Any = _own.wrapper or thread_connection()
    if wrapper.vendor == "sqlite":
        wrapper.wait_for_sync()


def begin_answer() -> None:
    """Mark the current response as depending on the database, so that it waits for the sync.

    Call this before the view of a request, and `wait_before_answer` after the view.
    """
    wrapper: Any = _own.wrapper or thread_connection()
    wrapper.has_read = wrapper.may_have_written = True


def answer_without_sync() -> None:
    """Let the current response leave at once: nothing in it can be lost with the database."""
    wrapper: Any = _own.wrapper or thread_connection()
    wrapper.has_read = wrapper.may_have_written = False


def wait_before_answer(*, is_read_of_client: bool) -> None:
    """Wait until the commits that the current response may depend on are durable.

    A client's read promises nothing, so it waits for no journal, and is answered even while the
    disk fails. That does not apply to a read by another node, which could keep changes that this
    node then loses.

    Raises:
        OperationalError: The commits cannot be made durable, so the response must not be sent.
    """
    wrapper: Any = _own.wrapper or thread_connection()
    if wrapper.has_read and wrapper.vendor == "sqlite":
        try:
            wrapper.wait_for_sync(may_repair=not is_read_of_client)
        except OperationalError:
            if not is_read_of_client:
                raise
    if not is_read_of_client and (wrapper.has_read or wrapper.may_have_written):
        write_journal()


def fetch_all(statement: str, parameters: Sequence[Any]) -> list[Row]:
    """Return the rows of a query that both databases understand; `%s` marks its parameters."""
    try:
        cursor = _run(statement, parameters)
        if cursor is not None:
            return cursor.fetchall()
        with thread_connection().cursor() as slow:
            slow.execute(statement, parameters)
            return list(slow.fetchall())
    except (sqlite3.OperationalError, OperationalError) as error:
        return _refetch_with_surrogates(statement, parameters, error)


def fetch_where_in(statement: str, parameters: Sequence[Any], wanted: Sequence[Any]) -> list[Row]:
    """Return the rows of a query that ends in `IN`, for up to a few hundred `wanted` values."""
    return fetch_all(*where_in(statement, parameters, wanted)) if wanted else []


def where_in(statement: str, parameters: Sequence[Any], wanted: Sequence[Any]) -> tuple[str, Row]:
    """Complete a query that ends in `IN`; return it with all its parameters."""
    # Pad to a power of two, so that the driver caches only a few distinct statements.
    spare = (1 << (len(wanted) - 1).bit_length()) - len(wanted)
    marks = ", ".join(["%s"] * (len(wanted) + spare))
    return f"{statement} ({marks})", (*parameters, *wanted, *[wanted[0]] * spare)


def fetch_for_each(statement: str, keys: Sequence[Any], parameters: Sequence[Any]) -> list[Row]:
    """Return the rows of a query in which `{keys}` is a table of up to a few hundred keys.

    Its column is `column1`, and it comes before all `parameters`. Unlike `IN`, this lets a subquery
    stop at the first row of each key. A row may be returned more than once.
    """
    if not keys:
        return []
    spare = (1 << (len(keys) - 1).bit_length()) - len(keys)
    table = f"(VALUES {', '.join(['(%s)'] * (len(keys) + spare))})"
    return fetch_all(statement.format(keys=table), (*keys, *[keys[0]] * spare, *parameters))


def execute_many(statement: str, parameters: Sequence[Sequence[Any]]) -> None:
    """Run a statement that returns nothing once for each of these sets of parameters."""
    if parameters and _run(statement, parameters, sqlite3.Connection.executemany) is None:
        with thread_connection().cursor() as slow:
            slow.executemany(statement, parameters)


def fetch_one(statement: str, parameters: Sequence[Any]) -> Row | None:
    """Run a query and return its first row, None when there is none."""
    try:
        cursor = _run(statement, parameters)
        if cursor is not None:
            row: Row | None = cursor.fetchone()
            # An open cursor with more rows would keep an old snapshot of the database.
            cursor.close()
            return row
        with thread_connection().cursor() as slow:
            slow.execute(statement, parameters)
            found: Row | None = slow.fetchone()
            return found
    except (sqlite3.OperationalError, OperationalError) as error:
        return next(iter(_refetch_with_surrogates(statement, parameters, error)), None)


def _refetch_with_surrogates(
    statement: str, parameters: Sequence[Any], error: Exception
) -> list[Row]:
    """Repeat a query that failed on invalid UTF-8, with surrogates; raise any other error again.

    The caller can then find the damaged row by its checksum.
    """
    if _INVALID_UTF8 not in str(error) or not only_reads(statement):
        raise error
    raw: sqlite3.Connection = thread_connection().connection
    raw.text_factory = lambda data: data.decode(errors="surrogateescape")
    try:
        return raw.execute(_for_sqlite(statement)[0], parameters).fetchall()
    finally:
        raw.text_factory = str


def execute(statement: str, parameters: Sequence[Any]) -> int:
    """Run a statement without a result; return how many rows it has changed."""
    if (cursor := _run(statement, parameters)) is not None:
        return cursor.rowcount
    with thread_connection().cursor() as slow:
        slow.execute(statement, parameters)
        return int(slow.rowcount)


def insert(statement: str, parameters: Sequence[Any]) -> int:
    """Insert one row and return its id."""
    if (_own.wrapper or thread_connection()).vendor != "sqlite":
        return int(fetch_all(f"{statement} RETURNING id", parameters)[0][0])
    # For RETURNING, SQLite builds a temporary table each time.
    cursor = _run(statement, parameters)
    if cursor is not None:
        return cursor.lastrowid or 0
    with thread_connection().cursor() as slow:
        slow.execute(statement, parameters)
        return int(slow.lastrowid)


class Returning:
    """A statement that changes one row and returns some of its columns.

    SQLite knows `RETURNING` since 3.35, and RHEL 9 has 3.34. There a second statement reads the
    row, in the same transaction.

    Args:
        source: Finds the row: `table WHERE condition`.
    """

    def __init__(self, change: str, columns: str, *, source: str) -> None:
        self._change = change
        self._both = f"{change} RETURNING {columns}"
        self._select = f"SELECT {columns} FROM {source}"  # noqa: S608  (our own SQL)

    def run(self, parameters: Sequence[Any], *, key: Sequence[Any]) -> Row | None:
        """Return the changed row, None if there is none; `key` has the parameters of `source`."""
        if (_own.wrapper or thread_connection()).features.can_return_columns_from_insert:
            return fetch_one(self._both, parameters)
        with transaction.atomic(savepoint=False):
            if self._change.startswith("DELETE"):
                row = fetch_one(self._select, key)
                execute(self._change, parameters)
                return row
            execute(self._change, parameters)
            return fetch_one(self._select, key)


def to_datetime(value: Any) -> datetime:
    """Return a time that a statement has read: SQLite keeps it as text, in UTC."""
    found = datetime.fromisoformat(value) if isinstance(value, str) else value
    return found if found.tzinfo else found.replace(tzinfo=UTC)


def _run(
    statement: str,
    parameters: Sequence[Any],
    run: Callable[..., sqlite3.Cursor] = sqlite3.Connection.execute,
) -> sqlite3.Cursor | None:
    """Run a statement on the driver; return None if Django must run it."""
    wrapper: Any = _own.wrapper or thread_connection()
    if wrapper.force_debug_cursor or wrapper.execute_wrappers or wrapper.needs_rollback:
        return None
    if wrapper.connection is None:
        wrapper.ensure_connection()
    if wrapper.vendor != "sqlite":
        is_single = run is sqlite3.Connection.execute
        return wrapper.run_directly(statement, parameters) if is_single else None
    raw: sqlite3.Connection = wrapper.connection
    wrapper.has_read = True
    text, is_read, changes_settings = _for_sqlite(statement)
    # A write outside a transaction must first take the writer lock.
    if not raw.in_transaction and not is_read:
        return None
    traffic_tables.record_statement(statement)
    try:
        cursor = run(raw, text, parameters)
    except sqlite3.Error:
        with wrapper.wrap_database_errors:
            raise
    if changes_settings and (lock := wrapper.writer_lock):
        lock.record_settings_change(cursor)
    return cursor


@lru_cache(maxsize=512)
def _for_sqlite(statement: str) -> tuple[str, bool, bool]:
    """Return a statement with `?` for parameters, and whether it only reads or changes settings."""
    text = statement.replace("%s", "?").replace("%%", "%")
    return text, only_reads(statement), traffic_tables.changes_settings(statement)
