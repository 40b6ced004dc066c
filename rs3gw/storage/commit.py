"""Where changes of the data path become durable.

SQLite syncs its log once a commit, so one thread takes the changes of all request threads and
commits those that wait together in one transaction. When one of them fails, they are run again,
each in a savepoint of its own: a change that fails takes none of its neighbours along. PostgreSQL
groups commits by itself; there each change runs in its caller's own transaction.
"""

import queue
import threading
from collections.abc import Callable
from typing import Any, TypeVar

from django.db import OperationalError, connection, transaction

from rs3gw.common import trail
from rs3gw.storage.errors import StorageBusy

T = TypeVar("T")
GROUP_MAX = 256
QUEUE_MAX = 4096
COMMIT_TIMEOUT_SECONDS = 60.0
DEADLOCK_TRIES_MAX = 4
_RETRYABLE_SQLSTATES = frozenset({"40001", "40P01"})


class _Job:
    """A change, and what came of it once `wait` has returned.

    A lock is all that one waiter needs. A `Future` costs as much as a statement of SQL.
    """

    __slots__ = ("_error", "_is_done", "_result", "change")

    def __init__(self, change: Callable[[], Any]) -> None:
        self.change = change
        self._is_done = threading.Lock()
        self._is_done.acquire()
        self._result: Any = None
        self._error: BaseException | None = None

    def end(self, result: Any, error: BaseException | None = None) -> None:
        """Let the waiter go on."""
        self._result, self._error = result, error
        self._is_done.release()

    def wait(self) -> Any:
        """Return the change's result, or raise its error, once it is durable."""
        if not self._is_done.acquire(timeout=COMMIT_TIMEOUT_SECONDS):
            raise StorageBusy
        if self._error is not None:
            raise self._error
        return self._result


class GroupCommitter:
    """One writer thread and the queue in front of it."""

    def __init__(self) -> None:
        self._jobs: queue.SimpleQueue[_Job] = queue.SimpleQueue()
        self._start_lock = threading.Lock()
        self._thread: threading.Thread | None = None

    def run(self, change: Callable[[], T]) -> T:
        """Run a change in the writer thread and return its result once it is durable.

        Raises:
            StorageBusy: The queue is full, or the commit took over `COMMIT_TIMEOUT_SECONDS`.
        """
        if self._jobs.qsize() >= QUEUE_MAX:
            raise StorageBusy
        self._ensure_thread()
        job = _Job(trail.carried(change))
        self._jobs.put(job)
        result: T = job.wait()
        return result

    def give(self, change: Callable[[], Any]) -> None:
        """Have the writer thread run a change, without waiting for it."""
        self._ensure_thread()
        if self._jobs.qsize() < QUEUE_MAX:
            self._jobs.put(_Job(change))

    def _ensure_thread(self) -> None:
        if self._thread is not None and self._thread.is_alive():
            return
        with self._start_lock:
            if self._thread is None or not self._thread.is_alive():
                self._thread = threading.Thread(target=self._loop, name="commit", daemon=True)
                self._thread.start()

    def _loop(self) -> None:
        while True:
            group = [self._jobs.get()]
            while len(group) < GROUP_MAX:
                try:
                    group.append(self._jobs.get_nowait())
                except queue.Empty:
                    break
            _commit_group(group)


def _commit_group(group: list[_Job]) -> None:
    """Commit changes together; when one of them fails, the others again without it."""
    results: list[Any] = []
    try:
        with transaction.atomic():
            results.extend([job.change() for job in group])
    except Exception as error:  # noqa: BLE001  (every waiter must hear of it)
        if len(results) == len(group):
            _fail(group, error)
        else:
            _commit_apart(group)
        return
    for job, result in zip(group, results, strict=True):
        job.end(result)


def _commit_apart(group: list[_Job]) -> None:
    settled: list[tuple[_Job, Any, BaseException | None]] = []
    try:
        with transaction.atomic():
            for job in group:
                settled.append((job, *_attempt(job.change)))
    except Exception as error:  # noqa: BLE001  (every waiter must hear of it)
        _fail(group, error)
        return
    for job, result, failure in settled:
        job.end(result, failure)


def _fail(group: list[_Job], error: BaseException) -> None:
    connection.close()
    for job in group:
        job.end(None, error)


def _attempt(change: Callable[[], Any]) -> tuple[Any, BaseException | None]:
    try:
        with transaction.atomic():
            return change(), None
    except Exception as error:  # noqa: BLE001  (it belongs to the one who asked)
        return None, error


_committer = GroupCommitter()


def run(change: Callable[[], T]) -> T:
    """Run `change` in a transaction and return its result once it is durable.

    `change` must touch nothing but the database, and may run more than once.

    Raises:
        StorageBusy: The change could not be made durable in time.
    """
    if connection.in_atomic_block:
        with transaction.atomic():
            return change()
    if connection.vendor == "sqlite":
        return _committer.run(change)
    return _run_alone(change)


def run_soon(change: Callable[[], Any]) -> None:
    """Run a small `change` that nobody waits for; where too much waits already, it is dropped.

    `change` must touch nothing but the database, and may run more than once.
    """
    if connection.vendor == "sqlite" and not connection.in_atomic_block:
        _committer.give(change)
    else:
        run(change)


def _run_alone(change: Callable[[], T]) -> T:
    for attempt in range(DEADLOCK_TRIES_MAX):
        try:
            with transaction.atomic():
                return change()
        except OperationalError as error:
            sqlstate = getattr(error.__cause__, "sqlstate", None)
            if sqlstate not in _RETRYABLE_SQLSTATES or attempt == DEADLOCK_TRIES_MAX - 1:
                raise
    raise StorageBusy
