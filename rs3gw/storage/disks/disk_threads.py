"""Threads that touch a disk on behalf of others.

A system call on a hanging disk cannot be interrupted. So each disk has threads of its own, and
their callers wait with a timeout. Threads start with work and end without it.
"""

import errno
import os
import queue
import threading
from collections.abc import Callable

from rs3gw.common import clock, process_state

THREADS_MAX = 16
QUEUE_MAX = 256
IDLE_SECONDS = 30.0


class DiskTimeout(OSError):
    """A disk has not answered in time. Unlike other errors, it says nothing about a file."""

    def __init__(self) -> None:
        # With ETIMEDOUT, callers would take it for a timeout of the network.
        super().__init__(errno.EBUSY, "the disk does not answer")


class Call[T]:
    """Work that was given to a disk's threads. A `Future` would cost several times as much."""

    __slots__ = ("_done", "_error", "_result", "_work", "due_at", "is_done")
    _result: T

    def __init__(self, work: Callable[[], T], expected_seconds: float) -> None:
        self._work = work
        self._error: Exception | None = None
        self._done = threading.Lock()
        self._done.acquire()
        self.due_at = clock.monotonic() + expected_seconds
        self.is_done = False

    def run(self) -> None:
        try:
            self._result = self._work()
        except Exception as error:  # noqa: BLE001  (the caller raises it)
            self._error = error
        self.is_done = True
        self._done.release()

    def wait(self, late_seconds: float) -> bool:
        """Wait until it is done, or is that much later than expected; return whether it is done."""
        left_seconds = self.due_at + late_seconds - clock.monotonic()
        return self.is_done or self._done.acquire(timeout=max(0.0, left_seconds))

    def result(self) -> T:
        if self._error is not None:
            raise self._error
        return self._result


class DiskThreads:
    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._waiting: queue.SimpleQueue[Call[object]] = queue.SimpleQueue()
        self._unfinished: set[Call[object]] = set()
        self._threads = 0

    def submit[T](self, work: Callable[[], T], expected_seconds: float = 0.0) -> Call[T]:
        """Start work, which may take `expected_seconds` on a healthy disk.

        Raises:
            DiskTimeout: Too much work waits for this disk.
        """
        call = Call(work, expected_seconds)
        with self._lock:
            if len(self._unfinished) >= QUEUE_MAX:
                raise DiskTimeout
            self._unfinished.add(call)
            if self._threads < min(THREADS_MAX, len(self._unfinished)):
                threading.Thread(target=self._work, name="disk", daemon=True).start()
                self._threads += 1
        self._waiting.put(call)
        return call

    def late_seconds(self) -> float:
        """Return how late the latest unfinished work is; 0 if none is."""
        if not self._unfinished:
            return 0.0
        with self._lock:
            dues = [call.due_at for call in self._unfinished if not call.is_done]
        return max(0.0, clock.monotonic() - min(dues)) if dues else 0.0

    def _work(self) -> None:
        while True:
            try:
                call = self._waiting.get(timeout=IDLE_SECONDS)
            except queue.Empty:
                with self._lock:
                    if self._threads > len(self._unfinished):
                        self._threads -= 1
                        return
                continue
            call.run()
            with self._lock:
                self._unfinished.discard(call)
            # A result that nobody took, such as an open file, is released here and now.
            del call


_by_disk: dict[str, DiskThreads] = process_state.resettable({})
os.register_at_fork(after_in_child=_by_disk.clear)


def threads_of(disk_id: str) -> DiskThreads:
    """Return the threads of a disk. Not by its path: calls to a replaced disk may hang forever."""
    return _by_disk.get(disk_id) or _by_disk.setdefault(disk_id, DiskThreads())
