"""Keeps hanging tasks from using up the threads of a Celery worker.

Celery's thread pool ignores time limits, and takes no message while all its threads are busy. So a
task runs in a second thread, and the pool's thread waits for it only until it counts as hanging,
or steps aside.
"""

import logging
from collections.abc import Callable
from concurrent.futures import FIRST_COMPLETED, Future, ThreadPoolExecutor, wait
from contextvars import ContextVar, copy_context
from typing import Any

from rs3gw.common import process_state
from rs3gw.common.background_tasks.declarations import Declaration
from rs3gw.common.database import release_connections

logger = logging.getLogger(__name__)
# A last resort: the tasks that step aside limit their own number, for each destination.
ASIDE_MAX = 1024
# Those, and twice what the settings allow. Threads start on demand.
THREADS_MAX = ASIDE_MAX + 256
_threads = ThreadPoolExecutor(THREADS_MAX, thread_name_prefix="task")
_hanging: set[Future[Any]] = process_state.resettable(set())
_aside: set[Future[Any]] = process_state.resettable(set())
_is_aside: ContextVar[Future[Any] | None] = ContextVar("is_aside", default=None)


def run[T](task: Declaration, work: Callable[[], T]) -> T | None:
    """Return the result of `work`, or None as soon as it hangs or steps aside; it keeps running."""
    is_aside: Future[Any] = Future()
    context = copy_context()
    context.run(_is_aside.set, is_aside)
    future = _threads.submit(context.run, _run_and_release_connections, work)
    wait([future, is_aside], task.hangs_after_seconds, FIRST_COMPLETED)
    if future.done():
        return future.result()
    if is_aside.done():
        _aside.add(future)
        future.add_done_callback(_end_aside)
        return None
    logger.warning("%s hangs; the worker goes on with other messages", task.name)
    _hanging.add(future)
    future.add_done_callback(_hanging.discard)
    future.cancel()
    return None


def step_aside() -> bool:
    """Free the pool's thread from a task that mostly waits; return whether that was possible."""
    is_aside = _is_aside.get()
    if is_aside is not None and not is_aside.done() and len(_aside) < ASIDE_MAX:
        is_aside.set_result(None)
    return is_aside is not None and is_aside.done()


def _end_aside(future: Future[Any]) -> None:
    _aside.discard(future)
    if error := future.exception():
        logger.error("a task failed", exc_info=error)


def wait_for_runs_aside(seconds_max: float) -> None:
    wait(_aside.copy(), seconds_max)


def has_hanging_runs() -> bool:
    """Return whether a thread would keep this process from exiting."""
    return bool(_hanging)


def _run_and_release_connections[T](work: Callable[[], T]) -> T:
    try:
        return work()
    finally:
        release_connections()
