"""Runs the scheduled tasks of a node without a broker.

Celery beat would send each task as a message. This scheduler runs them in its own threads, by the
monotonic clock. So heartbeats continue while the broker is down, and an idle node uses half the
processor time. `rs3gw worker` and `celery -A rs3gw beat` both use it.

A task returns True if it has no work until the database changes. It is then skipped until the next
commit, for at most `IDLE_SECONDS_MAX`.
"""

import logging
import threading
from collections import Counter
from collections.abc import Mapping
from concurrent.futures import ThreadPoolExecutor
from typing import Any

from celery import Celery
from celery.beat import Scheduler
from django.conf import settings

from rs3gw.common import clock, database, stopping
from rs3gw.common.logs import request_ids
from rs3gw.server import background

logger = logging.getLogger(__name__)
PULSE = "pulse"
IDLE_SECONDS_MAX = 30.0


class _ScheduledTask:
    """An entry of the schedule: its task, and when it is due."""

    def __init__(self, application: Celery, entry: Mapping[str, Any]) -> None:
        self.queue: str = entry["options"]["queue"]
        self._task = application.tasks[entry["task"]]
        self._arguments: Mapping[str, Any] = entry.get("kwargs", {})
        self._interval_seconds: float = entry["schedule"]
        self._expires_seconds: float = entry["options"]["expires"]
        self._running = threading.Lock()
        self._idle_mark: object | None = None
        self._idle_since = 0.0
        self.due_at: float = clock.monotonic() + self._interval_seconds

    def begin(self, threads: ThreadPoolExecutor, now: float) -> None:
        """Submit the task to a thread, unless its last run has not ended."""
        self.due_at += self._interval_seconds
        if self.due_at <= now:
            # The process was suspended; skip the missed runs.
            self.due_at = now + self._interval_seconds
        if not self._running.acquire(blocking=False):
            return
        try:
            threads.submit(self._run, now)
        except RuntimeError:
            logger.exception("cannot start a thread for %s; retrying later", self._task.name)
            self._running.release()

    def _run(self, submitted_at: float) -> None:
        try:
            if clock.monotonic() - submitted_at < self._expires_seconds:
                request_ids.begin(task=self._task.name)
                self._work(submitted_at)
        except Exception:
            logger.exception("%s failed", self._task.name)
        finally:
            request_ids.end()
            database.release_connections()
            self._running.release()

    def _work(self, now: float) -> None:
        mark = None
        if self._idle_mark is not None and now - self._idle_since < IDLE_SECONDS_MAX:
            mark = database.mark()
            if mark == self._idle_mark:
                return
        mark = mark or database.mark()
        is_idle = self._task(**self._arguments) is True
        self._idle_mark, self._idle_since = (mark if is_idle else None), now


class Beat:
    """Starts scheduled tasks when they are due.

    Each queue has up to `threads_max` threads. Tasks of `pulse` must never wait, so each has its
    own.
    """

    def __init__(self, application: Celery, threads_max: int) -> None:
        schedule: Mapping[str, Mapping[str, Any]] = application.conf.beat_schedule
        self._tasks = [_ScheduledTask(application, entry) for entry in schedule.values()]
        self._threads = {
            queue: ThreadPoolExecutor(
                count if queue == PULSE else min(count, threads_max), thread_name_prefix=queue
            )
            for queue, count in Counter(task.queue for task in self._tasks).items()
        }
        self._stopping = threading.Event()

    def start(self) -> None:
        threading.Thread(target=self._run, name="beat", daemon=True).start()

    def stop(self) -> None:
        """Stop scheduling, and wait for the running tasks."""
        self._stopping.set()
        for threads in self._threads.values():
            threads.shutdown(cancel_futures=True)

    def turn(self) -> float:
        """Start the due tasks; return the seconds until the next one is due."""
        now = clock.monotonic()
        for task in self._tasks:
            if task.due_at <= now:
                task.begin(self._threads[task.queue], now)
        return max(0.0, min(task.due_at for task in self._tasks) - clock.monotonic())

    def _run(self) -> None:
        while not self._stopping.wait(self.turn()):
            pass


class NodeScheduler(Scheduler):
    """The scheduler class of `celery -A rs3gw beat`."""

    def setup_schedule(self) -> None:
        """Wait until the node has its tables."""
        background.prepare()
        self._beat = Beat(self.app, settings.RS3GW_WORKER_THREADS)

    def tick(self, *_: Any, **__: Any) -> float:
        return self._beat.turn()

    def close(self) -> None:
        """Wait for the running tasks."""
        stopping.begin()
        self._beat.stop()
