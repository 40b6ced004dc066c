"""Group commit for the changes of the data path.

On SQLite, one thread of each process commits all waiting changes in one transaction, and a second
thread syncs it while the next transaction runs. A change that comes alone is synced by the first
thread. A change that fails does not fail the others. PostgreSQL groups commits by itself; there
each change runs in its caller's own transaction.
"""

import contextlib
import logging
import queue
import threading
from collections.abc import Callable
from contextvars import copy_context
from operator import attrgetter
from types import SimpleNamespace
from typing import Any

from django.db import DatabaseError, InternalError, OperationalError, transaction

from rs3gw.common import clock, hangs, write_failures
from rs3gw.common.database import thread_connection
from rs3gw.common.returning_writers import ReturningWriters
from rs3gw.common.sqlite.wal_sync import HAS_FAILED, SYNCED, WalSync
from rs3gw.storage.errors import NotSynced, StorageBusy

logger = logging.getLogger(__name__)
AfterCommit = Callable[[], None] | None
GROUP_MAX = 256
# No further change joins a transaction that has held the write lock for this long.
GROUP_SECONDS_MAX = 0.025
QUEUE_MAX = 4096
# After so many single changes in a row, none of which came during a sync, there is one writer.
QUIET_COMMITS = 3
COMMIT_TIMEOUT_SECONDS = 60.0
HANG_CHECK_SECONDS = 0.5
DEADLOCK_TRIES_MAX = 4
_RETRYABLE_SQLSTATES = frozenset({"40001", "40P01"})


class _ChangeFailedError(Exception):
    """Rolls back a group in which a change has raised an error."""


class _Job:
    """A change and its result. A `Future` would cost as much as an SQL statement."""

    __slots__ = ("change", "context", "done", "error", "result", "then")

    def __init__(self, change: Callable[[], Any], then: AfterCommit = None) -> None:
        self.change = change
        self.then = then
        self.context = copy_context()
        self.result: Any = None
        self.error: Exception | None = None
        self.done = threading.Lock()
        self.done.acquire()


_waiting: queue.SimpleQueue[_Job] = queue.SimpleQueue()
_unsynced: queue.SimpleQueue[tuple[WalSync, int, list[_Job]]] = queue.SimpleQueue()
# The first thread that takes it starts the two threads.
_threads_started = threading.Lock()
returning_writers = ReturningWriters()
# Grows with the commits of this process. Threads may lose a count.
completed = SimpleNamespace(count=0)


def run[T](
    change: Callable[[], T],
    *,
    then: AfterCommit = None,
    may_wait: bool = False,
    is_patient: bool = False,
) -> T:
    """Run `change` in a transaction and return its result once it is durable.

    Args:
        change: Must touch nothing but the database, and may run more than once. So it must
            create new model instances itself: an instance that is saved again keeps an ID that
            another row may have by then.
        then: Called as soon as others can read the change, which may be before its sync. Changes
            of one transaction share a call.
        may_wait: Its commit may wait for `returning_writers`. Any other change ends that wait.
        is_patient: It is tried, and waited for, even while the node is known to hang.

    Raises:
        NodeHangs: The disk or the database hangs, so the change was not tried.
        StorageBusy: Too many changes wait.
        NotSynced: The disk fails or hangs; the change may stay.
    """
    if hangs.verdict[0] and not is_patient and hangs.current():
        raise hangs.NodeHangs
    database: Any = thread_connection()
    if database.in_atomic_block or database.vendor != "sqlite":
        result = _run_in_own_transaction(
            change, tries_max=1 if database.in_atomic_block else DEADLOCK_TRIES_MAX
        )
        completed.count += 1
        if then is not None:
            then()
        return result
    job = _Job(change, then)
    if not _enqueue(job, may_wait=may_wait):
        raise StorageBusy
    if not job.done.acquire(timeout=HANG_CHECK_SECONDS):
        _wait_longer(job, is_patient=is_patient)
    if job.error is not None:
        raise job.error
    # This sync covered all earlier commits too.
    database.has_read = False
    result = job.result
    return result


def _wait_longer(job: _Job, *, is_patient: bool) -> None:
    began_at = clock.monotonic()
    hangs.under_way.add(began_at)
    try:
        while not job.done.acquire(timeout=HANG_CHECK_SECONDS):
            is_late = clock.monotonic() - began_at > COMMIT_TIMEOUT_SECONDS
            if not is_patient and (is_late or hangs.current()):
                raise NotSynced
    finally:
        hangs.under_way.discard(began_at)


def run_in_background(change: Callable[[], Any]) -> bool:
    """Like `run`, but without waiting, for a small change; return False if the queue is full."""
    database = thread_connection()
    if database.vendor == "sqlite" and not database.in_atomic_block:
        return _enqueue(_Job(change))
    run(change)
    return True


def _enqueue(job: _Job, *, may_wait: bool = False) -> bool:
    if _threads_started.acquire(blocking=False):
        threading.Thread(target=_commit_forever, name="commit", daemon=True).start()
        threading.Thread(target=_sync_forever, name="sync", daemon=True).start()
    if _waiting.qsize() + _unsynced.qsize() >= QUEUE_MAX:
        return False
    _waiting.put(job)
    if may_wait:
        returning_writers.count_arrival()
    else:
        returning_writers.stop_waiting()
    return True


def _commit_forever() -> None:
    database: Any = thread_connection()
    database.sync_later()
    quiet_commits = 0
    while True:
        group = [_waiting.get()]
        returning_writers.wait()
        try:
            wal = database.wal_sync
            if wal.numbers[HAS_FAILED]:
                database.wait_for_sync()
            is_synced = wal.numbers[SYNCED] >= database.last_commit
            _commit_group(group)
        except Exception as error:  # noqa: BLE001  (the callers raise it)
            _fail(group, error)
            with contextlib.suppress(DatabaseError):
                database.close()
        else:
            # With several writers, this thread must be free for the next of them.
            quiet_commits = quiet_commits + 1 if len(group) == 1 and is_synced else 0
            if quiet_commits < QUIET_COMMITS:
                _unsynced.put((wal, database.last_commit, group))
            for then in filter(None, set(map(attrgetter("then"), group))):
                try:
                    then()
                except Exception:
                    logger.exception("a callback failed after a commit")
            if quiet_commits >= QUIET_COMMITS:
                _sync_group(wal, database.last_commit, group)
                if not _waiting.empty():
                    quiet_commits = 0


def _commit_group(group: list[_Job]) -> None:
    """Commit these changes and those that wait or come in the meantime."""

    def run_changes() -> None:
        ends_at = clock.monotonic() + GROUP_SECONDS_MAX
        try:
            # The list grows while it is read.
            for job in group:
                job.result = job.context.run(job.change)
                if not _waiting.empty() and len(group) < GROUP_MAX and clock.monotonic() < ends_at:
                    group.append(_waiting.get())
        except Exception as error:
            raise _ChangeFailedError from error

    database: Any = thread_connection()
    try:
        database.run_in_transaction(run_changes)
    except _ChangeFailedError:
        _commit_with_savepoints(group)


def _commit_with_savepoints(group: list[_Job]) -> None:
    """Savepoints are slow, so they are used only after a change has failed."""
    with transaction.atomic():
        for job in group:
            try:
                with transaction.atomic():
                    job.result = job.context.run(job.change)
            except Exception as error:  # its caller raises it
                job.error = error
                if isinstance(error, OperationalError):
                    write_failures.suspect()
                # After some errors of the disk, SQLite has rolled back the whole transaction.
                if transaction.get_rollback():
                    raise


def _sync_forever() -> None:
    while True:
        _sync_group(*_unsynced.get())


def _sync_group(wal: WalSync, commit: int, group: list[_Job]) -> None:
    try:
        wal.sync(commit)
    except OperationalError, OSError:
        logger.exception("a commit was not synced")
        _fail(group, NotSynced())
    else:
        completed.count += 1
        for job in group:
            job.done.release()


def _fail(group: list[_Job], error: Exception) -> None:
    write_failures.suspect()
    for job in group:
        job.error = error
        job.done.release()


def _run_in_own_transaction[T](change: Callable[[], T], *, tries_max: int) -> T:
    for attempt in range(tries_max):
        try:
            with transaction.atomic():
                return change()
        except (OperationalError, InternalError) as error:
            sqlstate = getattr(error.__cause__, "sqlstate", None)
            if sqlstate not in _RETRYABLE_SQLSTATES or attempt == tries_max - 1:
                write_failures.suspect()
                raise
    raise StorageBusy
