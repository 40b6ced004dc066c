"""State that the web processes of a node share, apart from the database.

Short-lived state, such as claims and nonces, must work with a full disk and without a broker, and
must survive a web process that dies. So it lives in the supervisor that forks the web processes,
or in memory that they inherit. A worker that runs by itself, a command or a test has its own.
"""

import errno
import fcntl
import importlib
import mmap
import os
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial
from multiprocessing.connection import Connection
from pathlib import Path
from typing import Any, cast

from rs3gw.common.errors import Rs3gwError

CALL_SECONDS_MAX = 10.0
_objects: dict[tuple[str, str], object] = {}


class SupervisorTimeout(Rs3gwError):
    code = "ServiceUnavailable"
    retryable = True
    default_message = "The main process of this node does not answer. Retry in a moment."


class _Supervisor:
    """A web process's pipe to the supervisor."""

    pipe: Connection | None = None
    lock = threading.Lock()
    calls = 0


def connect(pipe: Connection) -> None:
    """Send the calls of this process to the supervisor from now on."""
    _Supervisor.pipe = pipe


def has_supervisor() -> bool:
    return _Supervisor.pipe is not None


def in_supervisor[T](module: str, value: T) -> T:
    """Return a proxy whose methods run on the supervisor's copy of `value`, one at a time.

    Call it at the top level of `module`, once for each class. The methods must be quick and must
    not use the database; arguments and results are pickled.
    """
    name = module, type(value).__name__
    assert name not in _objects, name
    _objects[name] = value
    return cast("T", _Proxy(name))


class _Proxy:
    def __init__(self, name: tuple[str, str]) -> None:
        self._name = name

    def __getattr__(self, method: str) -> Any:
        if _Supervisor.pipe is None:
            return getattr(_objects[self._name], method)
        return partial(_call, _Supervisor.pipe, self._name, method)


def _call(pipe: Connection, name: tuple[str, str], method: str, /, *args: Any, **named: Any) -> Any:
    if not _Supervisor.lock.acquire(timeout=CALL_SECONDS_MAX):
        raise SupervisorTimeout
    try:
        _Supervisor.calls += 1
        pipe.send((_Supervisor.calls, name, method, args, named))
        while pipe.poll(CALL_SECONDS_MAX):
            call, result, error = pipe.recv()
            # Skip late responses to calls that timed out.
            if call == _Supervisor.calls:
                if error is not None:
                    raise error
                return result
        raise SupervisorTimeout
    finally:
        _Supervisor.lock.release()


def handle_call(pipe: Connection) -> None:
    """Answer one call of a web process, in the supervisor."""
    call, name, method, args, named = pipe.recv()
    try:
        if name not in _objects:
            importlib.import_module(name[0])
        pipe.send((call, getattr(_objects[name], method)(*args, **named), None))
    except Exception as error:  # noqa: BLE001  (the caller raises it)
        pipe.send((call, None, error))


def shared_integers(count: int = 1) -> memoryview:
    """Return 64-bit integers that all web processes see at once; reading them costs nothing."""
    assert _Supervisor.pipe is None, "import this module before the web processes are forked"
    return memoryview(mmap.mmap(-1, 8 * count)).cast("q")


def bump_version(version: memoryview) -> None:
    """Give the first shared integer a new value, so that all processes drop their caches."""
    version[0] = int.from_bytes(os.urandom(7))


class ProcessLock:
    """Locks shared memory against other threads, and against processes that are forked later."""

    def __init__(self) -> None:
        self._threads = threading.Lock()
        # The kernel releases a lock when its process dies. A pipe can be locked, and needs no disk.
        reading_end, self._file = os.pipe()
        os.close(reading_end)

    def __enter__(self) -> None:
        self._threads.acquire()
        while True:
            try:
                fcntl.lockf(self._file, fcntl.LOCK_EX)
            except OSError as error:
                # Linux sees a deadlock when unrelated threads of two processes wait for two locks.
                if error.errno != errno.EDEADLK:
                    self._threads.release()
                    raise
                os.sched_yield()
            else:
                return

    def __exit__(self, *_: object) -> None:
        fcntl.lockf(self._file, fcntl.LOCK_UN)
        self._threads.release()


@contextmanager
def locked(path: Path) -> Iterator[None]:
    """Lock out other threads and processes; the lock is released if the process dies."""
    with path.open("ab") as file:
        fcntl.flock(file, fcntl.LOCK_EX)
        yield
