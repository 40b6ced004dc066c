"""Runs requests in the background, with separate threads for each peer and endpoint.

Nothing is shared: a frozen peer holds up only requests to itself, and a heartbeat never waits
behind another kind of request. Threads start on demand and end when they are idle.
"""

import os
import threading
from collections import deque
from collections.abc import Callable, Iterator
from concurrent.futures import Future
from contextlib import contextmanager
from contextvars import Context, ContextVar, copy_context

from django.db import connection

from cluster.errors import PeerUnreachable
from rs3gw.common.database import release_connections, wait_for_sync

THREADS_MAX = 16
WAITING_MAX = 1000
IDLE_SECONDS = 30.0
Key = tuple[str, str, str]
_is_background = ContextVar("is_background", default=False)


class _Queue:
    def __init__(self, lock: threading.Lock) -> None:
        self.waiting: deque[Callable[[], None]] = deque()
        self.changed = threading.Condition(lock)
        self.threads = 0
        self.busy = 0


class PeerThreads:
    """A queue and up to `THREADS_MAX` threads for each peer, method and path."""

    def __init__(self) -> None:
        self.reset()

    def reset(self) -> None:
        self._lock = threading.Lock()
        self._queues: dict[Key, _Queue] = {}

    def submit(self, key: Key, work: Callable[[], None]) -> bool:
        """Queue work, which must not raise; return False if the queue is full."""
        with self._lock:
            queue = self._queues.get(key) or self._queues.setdefault(key, _Queue(self._lock))
            if len(queue.waiting) >= WAITING_MAX:
                return False
            if queue.threads <= min(queue.busy + len(queue.waiting), THREADS_MAX - 1):
                name = f"call-{key[0]}"
                threading.Thread(
                    target=self._run, args=(key, queue), name=name, daemon=True
                ).start()
                queue.threads += 1
            queue.waiting.append(work)
            queue.changed.notify()
        return True

    def _run(self, key: Key, queue: _Queue) -> None:
        while work := self._take(key, queue):
            try:
                work()
                release_connections()
            finally:
                with self._lock:
                    queue.busy -= 1
        connection.close()

    def _take(self, key: Key, queue: _Queue) -> Callable[[], None] | None:
        with self._lock:
            if queue.changed.wait_for(lambda: queue.waiting, IDLE_SECONDS):
                queue.busy += 1
                return queue.waiting.popleft()
            queue.threads -= 1
            if not queue.threads:
                del self._queues[key]
            return None


threads = PeerThreads()
# A child process has none of its parent's threads.
os.register_at_fork(after_in_child=threads.reset)


def start[T](key: Key, work: Callable[[], T]) -> Future[T]:
    """Begin work in a thread of this key, with the caller's context variables.

    Within a transaction the caller does it at once, because other threads would not see its rows.
    The caller can cancel work that still waits for a thread.
    """
    future: Future[T] = Future()

    def run() -> None:
        try:
            if future.set_running_or_notify_cancel():
                future.set_result(work())
        except Exception as error:  # noqa: BLE001  (the caller gets it)
            future.set_exception(error)

    if connection.in_atomic_block:
        run()
        return future
    context = background_context()
    if not threads.submit(key, lambda: context.run(run)):
        future.set_exception(PeerUnreachable(f"Too many requests wait for {key[0]}."))
    return future


def background_context() -> Context:
    """Return the context in which another thread sends requests for this one."""
    # Only this thread knows what it has read for them.
    wait_for_sync()
    context = copy_context()
    context.run(_is_background.set, True)
    return context


@contextmanager
def as_background() -> Iterator[None]:
    """Let `release_database` work in this thread too, as one of many that mostly wait."""
    token = _is_background.set(True)
    try:
        yield
    finally:
        _is_background.reset(token)


def release_database() -> None:
    """Call it before a wait in work that `start` may run: the pool has too few connections."""
    if _is_background.get():
        release_connections()
