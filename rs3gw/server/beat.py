"""Runs the scheduled tasks of a node without a broker.

Celery beat would send each task as a message. This scheduler runs them in its own threads, by the
monotonic clock. So heartbeats continue while the broker is down, and an idle node uses half the
processor time. `rs3gw worker` and `celery -A rs3gw beat` both use it.

A task that has reported to be idle (`next_run`) is not started until the next commit,
or until the time that it has named. Commits of traffic wake only tasks that have read such tables.
"""

import logging
import threading
from collections import defaultdict, deque
from collections.abc import Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from functools import partial
from typing import Any

from celery import Celery
from celery.beat import Scheduler
from django.conf import settings

from rs3gw.common import (
    check_hours,
    clock,
    commit_detection,
    database,
    live_columns,
    stopping,
    traffic_tables,
)
from rs3gw.common.background_tasks import declarations, run_records, status_socket
from rs3gw.common.background_tasks.declarations import Queue
from rs3gw.common.background_tasks.next_run import AGAIN, NextRun
from rs3gw.common.commit_detection import Marks
from rs3gw.common.logs import request_ids
from rs3gw.server import background

logger = logging.getLogger(__name__)
# An idle task still runs this often during the check hours, in case the clock was set.
IDLE_SECONDS_MAX = 3600.0
# A longer run no longer counts towards the limit of its queue.
SLOW_SECONDS = 2.0


class _ScheduledTask:
    """An entry of the schedule: its task, and when it is due."""

    def __init__(
        self, application: Celery, name: str, entry: Mapping[str, Any], started_at: float
    ) -> None:
        self._task = application.tasks[entry["task"]]
        self._arguments: Mapping[str, Any] = entry.get("kwargs", {})
        self._interval_seconds: float = entry["schedule"]
        self._idle_marks = Marks()
        self._idle_until = 0.0
        declared = declarations.find(self._task.name)
        self._is_check = declared is not None and any(
            one.is_check for one in declared.schedule if one.entry_name == name
        )
        self.due_at: float = started_at + self._interval_seconds

    def begin_interval(self, now: float, marks: Marks) -> bool:
        """Set the next due time; return whether the task is to run now."""
        self._reschedule(now)
        if self._is_check and (wait_seconds := check_hours.wait_seconds()):
            self.due_at = min(self.due_at, now + wait_seconds)
        elif not self._is_idle(now, marks):
            return True
        run_records.record_skipped_run(self._task.name)
        return False

    def _is_idle(self, now: float, marks: Marks) -> bool:
        return self._idle_marks.is_unchanged_at(marks) and now < self._idle_until

    def _reschedule(self, now: float) -> None:
        self.due_at += self._interval_seconds
        if self.due_at <= now:
            # The process was suspended; skip the missed runs.
            self.due_at = now + self._interval_seconds

    def run(self) -> None:
        try:
            request_ids.begin(task=self._task.name)
            try:
                self._run_unless_idle(clock.monotonic())
            finally:
                database.release_connections()
        except BaseException:
            logger.exception("%s failed", self._task.name)
        finally:
            request_ids.end()

    def _run_unless_idle(self, now: float) -> None:
        marks = Marks()
        # If the database is down, the task runs and records that error itself.
        with suppress(Exception):
            marks = commit_detection.quiet_marks()
        if self._is_idle(now, marks):
            run_records.record_skipped_run(self._task.name)
            return
        self._idle_marks = Marks()
        returned, uses_traffic = traffic_tables.run_and_watch(
            partial(self._task, **self._arguments)
        )
        # A run that was skipped has no result.
        result: NextRun = returned or AGAIN
        if result.idle_seconds > 0:
            seconds_max = check_hours.wait_seconds(IDLE_SECONDS_MAX)
            self._idle_until = now + min(result.idle_seconds, seconds_max)
            self._idle_marks = Marks(marks.everything) if uses_traffic else marks


class _TaskPool:
    """Runs the tasks of one queue in order, each at most once at a time.

    Up to `threads_max` tasks run at once, not counting slow ones. So slow or hanging tasks cannot
    starve the others, and there is at most about one thread for each task.
    """

    def __init__(self, name: str, tasks: Sequence[_ScheduledTask], threads_max: int) -> None:
        self._tasks = tasks
        self._threads_max = threads_max
        self._executor = ThreadPoolExecutor(len(tasks), thread_name_prefix=name)
        self._lock = threading.Lock()
        self._waiting: deque[_ScheduledTask] = deque()
        self._started_at: dict[_ScheduledTask, float] = {}

    def start_due(self, now: float, marks: Marks) -> float:
        """Start the due tasks; return when to call again."""
        with self._lock:
            for task in (one for one in self._tasks if one.due_at <= now):
                is_due = task.begin_interval(now, marks)
                if is_due and task not in self._started_at and task not in self._waiting:
                    self._waiting.append(task)
        while (next_task := self._take_next()) is not None:
            try:
                self._executor.submit(self._work, next_task)
            except RuntimeError:
                # The executor has queued the task, and the next free thread takes it.
                logger.exception("cannot start a thread for a background task")
        due_at = min(task.due_at for task in self._tasks)
        return min(due_at, now + SLOW_SECONDS) if self._waiting else due_at

    def cancel(self) -> None:
        """Start no further task."""
        self._threads_max = 0

    def wait(self) -> None:
        self._executor.shutdown(cancel_futures=True)

    def _take_next(self, ended: _ScheduledTask | None = None) -> _ScheduledTask | None:
        with self._lock:
            if ended is not None:
                del self._started_at[ended]
            now = clock.monotonic()
            counted = sum(now - at < SLOW_SECONDS for at in self._started_at.values())
            if not self._waiting or counted >= self._threads_max:
                return None
            task = self._waiting.popleft()
            self._started_at[task] = now
            return task

    def _work(self, task: _ScheduledTask | None) -> None:
        while task is not None:
            task.run()
            task = self._take_next(ended=task)


class Beat:
    """Starts scheduled tasks when they are due. Those of `Queue.PULSE` never wait for a thread."""

    def __init__(self, application: Celery, threads_max: int) -> None:
        queues = defaultdict[str, list[_ScheduledTask]](list)
        # The same for all tasks, so that one wake-up serves all that are due in a second.
        started_at = clock.monotonic()
        for name, entry in application.conf.beat_schedule.items():
            task = _ScheduledTask(application, name, entry, started_at)
            queues[entry["options"]["queue"]].append(task)
        self._pools = [
            _TaskPool(name, tasks, len(tasks) if name == Queue.PULSE else threads_max)
            for name, tasks in queues.items()
        ]
        self._stopping = threading.Event()

    def start(self) -> None:
        threading.Thread(target=self._run, name="beat", daemon=True).start()

    def stop(self) -> None:
        """Stop scheduling, and wait for the running tasks."""
        self._stopping.set()
        for pool in self._pools:
            pool.cancel()
        for pool in self._pools:
            pool.wait()

    def start_due(self) -> float:
        """Start the due tasks; return the seconds until the next call."""
        now = clock.monotonic()
        # PostgreSQL may hang, so only tasks ask it, each in its own thread.
        marks = commit_detection.known_marks()
        return max(0.0, min(pool.start_due(now, marks) for pool in self._pools) - clock.monotonic())

    def _run(self) -> None:
        # Not `Event.wait`: in builds of Python for old C libraries, such as conda-forge's, its
        # timeout follows the wall clock. A clock that is set back would stop all tasks for as long.
        while not self._stopping.is_set():
            clock.sleep(self.start_due())


class NodeScheduler(Scheduler):
    """The scheduler class of `celery -A rs3gw beat`."""

    def setup_schedule(self) -> None:
        """Start scheduling, once the node has its tables."""
        background.prepare_or_exit()
        self._beat = Beat(self.app, settings.RS3GW_WORKER_THREADS)
        status_socket.serve(status_socket.Role.SCHEDULER)
        self._beat.start()

    def tick(self, *_: Any, **__: Any) -> float:
        """Leave the main thread idle: a signal runs `close` in it, so it must hold no lock."""
        return 1.0

    def close(self) -> None:
        """Wait for the running tasks."""
        stopping.begin()
        self._beat.stop()
        live_columns.write_all()
