"""SQLite with a queue in front of its write lock.

SQLite's own busy handler sleeps and retries, so under load a writer can starve for seconds and
then fail with "database is locked". Here every writer, of whichever process, first takes an
flock on a file beside the database: the kernel queues those who wait, and a lock that is never
contended inside SQLite never times out. Reads do not take it (WAL).
"""

import contextlib
import fcntl
import os
import shutil
import sqlite3
from collections import defaultdict, deque
from collections.abc import Callable, Iterator
from functools import cache, cached_property, partial
from itertools import islice
from pathlib import Path
from typing import Any
from weakref import WeakSet, ref

from django.db import Error, OperationalError
from django.db.backends.sqlite3 import base
from django.db.transaction import TransactionManagementError

from rs3gw.common import clock, hangs, path_checks, process_state, traffic_tables
from rs3gw.common.sql_statements import only_reads
from rs3gw.common.sqlite import lock_holds
from rs3gw.common.sqlite.changed_tables import ChangedTables
from rs3gw.common.sqlite.wal_sync import BEGUN, HAS_FAILED, SYNCED, WRITTEN, WalSync

# FULL: an acknowledged write must survive power loss; NORMAL in WAL mode loses the tail.
SYNC_DURABLE = "PRAGMA synchronous=FULL;"
SYNC_RELAXED = "PRAGMA synchronous=NORMAL;"
READ_ONLY = "PRAGMA query_only=ON;"
PRAGMAS = (
    "PRAGMA journal_mode=WAL;"
    "PRAGMA foreign_keys=ON;"
    "PRAGMA cache_size=-8192;"
    "PRAGMA temp_store=MEMORY;"
    "PRAGMA mmap_size=134217728;"
    "PRAGMA journal_size_limit=67108864;"
)
_wal_sync_of = cache(WalSync)
SPARE_CONNECTIONS_MAX = 32
# Open connections that no thread uses, by file and pragmas. A new one would read the whole schema.
_spare: defaultdict[tuple[str, str], deque[sqlite3.Connection]] = process_state.resettable(
    defaultdict(lambda: deque(maxlen=SPARE_CONNECTIONS_MAX))
)


@cache
def _checkpoint_pages(path: str) -> int:
    """Return how long the log may grow: 32 MiB, down to 4 MiB on a small disk.

    A checkpoint stops all writers for two syncs, and a small object adds a dozen pages.
    """
    return max(1000, min(8000, shutil.disk_usage(path).total // 2**20))


def _untouched(name: str) -> str:
    """Return the URI that opens a database without writing to it or to its write-ahead log.

    An ordinary connection, even if it only reads, would create a missing log, and would checkpoint
    an existing log into the database file.
    """
    if not path_checks.exists(name):
        return name
    has_log = path_checks.may_exist(f"{name}-wal")
    return f"{Path(name).absolute().as_uri()}?{'mode=ro' if has_log else 'immutable=1'}"


class _Connection(sqlite3.Connection):
    """A connection that closes itself.

    Django does not close a thread's connection when the thread ends, and Python warns about
    that.
    """

    def __del__(self) -> None:
        # There is nothing to close when the database could not be opened.
        with contextlib.suppress(sqlite3.ProgrammingError):
            self.close()


def _count_changes(wrapper_ref: ref[DatabaseWrapper]) -> int:
    """The reference is weak, so that a connection closes when its thread ends."""
    wrapper = wrapper_ref()
    connection = None if wrapper is None else wrapper.connection
    try:
        return 0 if connection is None else int(connection.total_changes)
    except sqlite3.ProgrammingError:
        return 0


class WriterLock:
    """An flock that one connection holds while it writes.

    Args:
        count_changes: Returns how many rows the connection has changed so far.
    """

    def __init__(self, path: str, count_changes: Callable[[], int]) -> None:
        self.path = path
        self._count_changes = count_changes
        self._changes_before = 0
        self._fd: int | None = None
        self._acquired_at = 0.0
        self._has_changed_settings = False
        self.is_held = False

    def record_settings_change(self, cursor: sqlite3.Cursor) -> None:
        """Record a statement that may have changed settings; with RETURNING it has no count yet."""
        self._has_changed_settings |= bool(cursor.rowcount or cursor.description)

    def acquire(self) -> None:
        """Wait for the lock; it must not be held by this connection already.

        Raises:
            OperationalError: The disk does not let its file be opened.
        """
        assert not self.is_held
        if self._fd is None:
            try:
                self._fd = os.open(self.path, os.O_RDWR | os.O_CREAT | os.O_CLOEXEC, 0o600)
            except OSError as error:
                raise OperationalError(f"{self.path} cannot be opened: {error}") from error
        self._changes_before = self._count_changes()
        fcntl.flock(self._fd, fcntl.LOCK_EX)
        self.is_held, self._has_changed_settings = True, False
        self._acquired_at = clock.monotonic()

    def release(self) -> None:
        """Release the lock, if it is held."""
        if self.is_held and self._fd is not None:
            self.is_held = False
            seconds = clock.monotonic() - self._acquired_at
            try:
                # Counting writes to the disk, which a cleanup that finds nothing must not do.
                if self._count_changes() != self._changes_before:
                    lock_holds.record(
                        self.path, seconds, has_changed_settings=self._has_changed_settings
                    )
            finally:
                fcntl.flock(self._fd, fcntl.LOCK_UN)
            if seconds > lock_holds.LOGGED_SECONDS:
                lock_holds.log_long_hold(seconds)

    def __enter__(self) -> None:
        self.acquire()

    def __exit__(self, *_: object) -> None:
        self.release()

    def close(self) -> None:
        """Release the lock and close its file."""
        self.release()
        if self._fd is not None:
            os.close(self._fd)
            self._fd = None


class LockingCursor(base.SQLiteCursorWrapper):
    """A cursor that takes the writer lock around a single write outside a transaction."""

    writer_lock: WriterLock | None = None
    _returned: Iterator[Any]

    def execute(self, query: str, params: Any = None) -> Any:
        traffic_tables.record_statement(query)
        if only_reads(query):
            return super().execute(query, params)
        return self._write(super().execute, query, params)

    def executemany(self, query: str, param_list: Any) -> Any:
        return self._write(super().executemany, query, param_list)

    def _write(self, run: Callable[[str, Any], Any], query: str, params: Any) -> Any:
        lock = self.writer_lock
        if lock is None:
            return run(query, params)
        if is_alone := not lock.is_held and not self.connection.in_transaction:
            lock.acquire()
        try:
            run(query, params)
            if traffic_tables.changes_settings(query):
                lock.record_settings_change(self)
            if is_alone and self.description:
                # With RETURNING, SQLite commits only when the last row is fetched.
                self._returned = iter(self.fetchall())
                self.__class__ = _FetchedCursor
            return self
        finally:
            # A bare BEGIN opened a transaction: commit or rollback releases the lock.
            if is_alone and not self.connection.in_transaction:
                lock.release()


class _FetchedCursor(LockingCursor):
    """A `LockingCursor` from a write that returned rows until its next statement.

    It is a separate class so that all other rows are fetched without a call into Python.
    """

    def __next__(self) -> Any:
        return next(self._returned)

    def fetchone(self) -> Any:
        return next(self._returned, None)

    def fetchmany(self, size: int | None = None) -> list[Any]:
        return list(islice(self._returned, self.arraysize if size is None else size))

    def fetchall(self) -> list[Any]:
        return list(self._returned)

    def execute(self, query: str, params: Any = None) -> Any:
        return self._reset().execute(query, params)

    def executemany(self, query: str, param_list: Any) -> Any:
        return self._reset().executemany(query, param_list)

    def _reset(self: LockingCursor) -> LockingCursor:
        self.__class__ = LockingCursor
        return self


class DatabaseWrapper(base.DatabaseWrapper):
    """Django's SQLite backend plus the writer lock, and commits that are synced later.

    Attributes:
        last_commit: The number of this connection's last commit, if it `sync_later`.
        has_read: This thread may have read commits that are not synced yet.
        open_iterators: Cursors that keep all queries of this connection at an old snapshot.
    """

    last_commit = 0
    has_read = True
    _syncs_later = False
    _unchecked: ChangedTables | None = None

    def __init__(self, *args: Any, **kwargs: Any) -> None:
        super().__init__(*args, **kwargs)
        self._writer_lock: WriterLock | None = None
        self.open_iterators: WeakSet[Any] = WeakSet()

    @property
    def writer_lock(self) -> WriterLock | None:
        """The lock of this connection; None for a database in memory, which is not shared."""
        name = str(self.settings_dict["NAME"])
        if self._writer_lock is None and not self.is_in_memory_db():
            self._writer_lock = WriterLock(f"{name}.lock", partial(_count_changes, ref(self)))
        return self._writer_lock

    @cached_property
    def wal_sync(self) -> WalSync:
        return _wal_sync_of(self.settings_dict["NAME"])

    def sync_later(self) -> None:
        """Commit without a sync from now on; the caller syncs `last_commit` by `wal_sync`."""
        self._syncs_later = True

    def wait_for_sync(self, *, may_repair: bool = True) -> None:
        """Wait until all that can be read is on the disk; repair the log after a failed sync."""
        wal = _wal_sync_of(self.settings_dict["NAME"])
        numbers = wal.numbers
        if numbers[HAS_FAILED] and may_repair:
            lock = self.writer_lock
            with contextlib.nullcontext() if lock is None or lock.is_held else lock:
                wal.sync(numbers[BEGUN], may_repair=True)
        elif numbers[SYNCED] < numbers[BEGUN]:
            if hangs.verdict[0] and hangs.current():
                raise OperationalError("the disk or the database of this node hangs")
            wal.sync(numbers[BEGUN])

    def share_connection(self) -> None:
        """Leave the connection to other threads, unless it is in use; the next query takes one."""
        raw = self.connection
        if raw is None or raw.in_transaction or self.in_atomic_block or self.open_iterators:
            return
        if self._syncs_later or self.is_in_memory_db():
            return
        if self._writer_lock is not None:
            self._writer_lock.close()
        self.connection = None
        self._spare_connections().append(raw)

    def _spare_connections(self) -> deque[sqlite3.Connection]:
        return _spare[self.settings_dict["NAME"], self.settings_dict["OPTIONS"]["init_command"]]

    def get_new_connection(self, conn_params: dict[str, Any]) -> Any:
        with contextlib.suppress(IndexError):
            return self._spare_connections().pop()
        return super().get_new_connection(conn_params)

    def init_connection_state(self) -> None:
        super().init_connection_state()
        if self._syncs_later:
            self.connection.execute(SYNC_RELAXED)
            # SQLite maps the file again after each commit of another connection.
            self.connection.execute("PRAGMA mmap_size=0")
        if not self.is_in_memory_db():
            pages = _checkpoint_pages(self.settings_dict["NAME"])
            self.connection.execute(f"PRAGMA wal_autocheckpoint={pages}")

    def get_connection_params(self) -> dict[str, Any]:
        options = self.settings_dict["OPTIONS"]
        is_relaxed = options.pop("is_relaxed", False)
        pragmas = PRAGMAS + (SYNC_RELAXED if is_relaxed else SYNC_DURABLE)
        if options.pop("is_read_only", False):
            pragmas += READ_ONLY
        options.setdefault("init_command", pragmas)
        options.setdefault("timeout", 30)
        options.setdefault("factory", _Connection)
        # Fields convert what they read. Looking for the type of each column, for each statement
        # again, would take a third of what a small query takes.
        options.setdefault("detect_types", 0)
        parameters: dict[str, Any] = super().get_connection_params()
        if READ_ONLY in options["init_command"]:
            parameters["database"] = _untouched(str(parameters["database"]))
        return parameters

    def create_cursor(self, name: str | None = None) -> LockingCursor:
        """Return a cursor that knows this connection's lock."""
        self.has_read = True
        cursor: LockingCursor = self.connection.cursor(factory=LockingCursor)
        cursor.writer_lock = self._writer_lock or self.writer_lock
        return cursor

    def chunked_cursor(self) -> Any:
        cursor = super().chunked_cursor()
        self.open_iterators.add(cursor)
        return cursor

    def disable_constraint_checking(self) -> bool:
        is_disabled = super().disable_constraint_checking()
        if is_disabled:
            self._unchecked = self._unchecked or ChangedTables()
            self.connection.set_authorizer(self._unchecked.record)
        return is_disabled

    def check_constraints(self, table_names: Any = None) -> None:
        """While checks are off, as in a migration, check only what has changed since."""
        if table_names is None and self._unchecked is not None:
            table_names = self._unchecked.to_check(self.connection)
        super().check_constraints(table_names)

    def enable_constraint_checking(self) -> None:
        super().enable_constraint_checking()
        self._unchecked = None
        self.connection.set_authorizer(None)

    def _start_transaction_under_autocommit(self) -> None:
        # Django's cursor would cost more than the statement.
        lock = self._writer_lock or self.writer_lock
        if lock is not None and not lock.is_held:
            lock.acquire()
        try:
            with self.wrap_database_errors:
                self.connection.execute("BEGIN IMMEDIATE")
        except BaseException:
            self._release_if_done()
            raise

    def run_in_transaction(self, work: Callable[[], None]) -> None:
        """Like an outermost `transaction.atomic`, which costs as much as a small change."""
        if self.connection is None:
            self.ensure_connection()
        self._start_transaction_under_autocommit()
        self.in_atomic_block, self.autocommit, self.needs_rollback = True, False, False
        self.commit_on_exit = True
        try:
            work()
            if self.needs_rollback:
                raise TransactionManagementError("A failed statement has ended the transaction.")
            self._commit()
        except BaseException:
            self.in_atomic_block, self.autocommit = False, True
            if self.closed_in_transaction:
                self.connection = None
                raise
            try:
                self.rollback()
            except Error:
                self.close()
            raise
        self.in_atomic_block, self.autocommit = False, True
        if self.run_on_commit:
            self.run_and_clear_commit_hooks()

    def _commit(self) -> None:
        numbers = self.wal_sync.numbers if self._syncs_later else None
        if numbers is not None:
            self.wal_sync.make_writable()
            self.last_commit = numbers[BEGUN] = numbers[BEGUN] + 1
        try:
            if self.connection is not None:
                with self.wrap_database_errors:
                    self.connection.commit()
        finally:
            if numbers is not None:
                numbers[WRITTEN] = self.last_commit
            self._release_if_done()

    def _rollback(self) -> None:
        try:
            super()._rollback()  # type: ignore[misc]
        finally:
            self._release_if_done()

    def _close(self) -> None:
        super()._close()  # type: ignore[misc]
        if self._writer_lock is not None:
            self._writer_lock.close()
            self._writer_lock = None

    def _release_if_done(self) -> None:
        in_transaction = self.connection is not None and self.connection.in_transaction
        if self._writer_lock is not None and not in_transaction:
            self._writer_lock.release()
