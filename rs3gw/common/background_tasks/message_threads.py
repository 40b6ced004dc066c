"""Keeps hanging tasks from using up the threads of a Celery worker.

Celery's thread pool ignores time limits, and takes no message while all its threads are busy. So a
task runs in a second thread, and the pool's thread waits for it only until it counts as hanging.
"""

import logging
from collections.abc import Callable
from concurrent.futures import Future, ThreadPoolExecutor, wait
from contextvars import copy_context
from typing import Any, TypeVar

from rs3gw.common import process_state
from rs3gw.common.background_tasks.declarations import Declaration
from rs3gw.common.database import release_connections

logger = logging.getLogger(__name__)
T = TypeVar("T")
# Twice what the settings allow. Threads start on demand.
THREADS_MAX = 256
_threads = ThreadPoolExecutor(THREADS_MAX, thread_name_prefix="task")
_hanging: set[Future[Any]] = process_state.resettable(set())


def run(task: Declaration, work: Callable[[], T]) -> T | None:
    """Return the result of `work`, or None as soon as it hangs; it then keeps running."""
    future = _threads.submit(copy_context().run, _run_and_release_connections, work)
    if wait([future], task.hangs_after_seconds).done:
        return future.result()
    logger.warning("%s hangs; the worker goes on with other messages", task.name)
    _hanging.add(future)
    future.add_done_callback(_hanging.discard)
    future.cancel()
    return None


def has_hanging_runs() -> bool:
    """Return whether a thread would keep this process from exiting."""
    return bool(_hanging)


def _run_and_release_connections(work: Callable[[], T]) -> T:
    try:
        return work()
    finally:
        release_connections()
