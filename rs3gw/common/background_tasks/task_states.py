"""The state of each background task of this node, from the records of all its processes."""

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta
from enum import StrEnum

from rs3gw.common import clock, node_confirmation
from rs3gw.common.background_tasks import declarations, status_socket
from rs3gw.common.background_tasks.declarations import Declaration
from rs3gw.common.background_tasks.run_records import RunReport
from rs3gw.common.background_tasks.status_socket import ProcessReport, Role

FAILING_AFTER_RUNS = 3
# Longer than a task waits for a thread.
LATE_AFTER_SECONDS = 90.0


class TaskState(StrEnum):
    HANGING = "hanging"
    FAILING = "failing"
    LATE = "late"
    STOPPED = "stopped"
    RUNNING = "running"
    IDLE = "idle"
    DISABLED = "disabled"


NOT_RUNNING_STATES = (TaskState.LATE, TaskState.STOPPED)
PROBLEM_STATES = (TaskState.HANGING, TaskState.FAILING, *NOT_RUNNING_STATES)


@dataclass(frozen=True, slots=True, kw_only=True)
class TaskStatus:
    """A background task and its runs since the processes of the node started."""

    name: str
    description: str
    state: str
    queue: str
    interval_seconds: float | None
    hangs_after_seconds: float
    is_running: bool
    running_seconds: float | None
    last_run_at: datetime | None
    last_duration_seconds: float | None
    runs: int
    consecutive_failures: int
    last_error: str
    last_error_at: datetime | None


def local_statuses() -> list[TaskStatus]:
    processes, now = status_socket.read_all(), clock.utcnow()
    is_confirmed = node_confirmation.is_confirmed()
    return [
        status_of(task, processes, now, is_confirmed=is_confirmed)
        for task in declarations.load_all()
    ]


def is_scheduler_stopped(tasks: Sequence[TaskStatus]) -> bool:
    return any(task.state == TaskState.STOPPED and task.interval_seconds for task in tasks)


def status_of(
    task: Declaration, processes: Sequence[ProcessReport], now: datetime, *, is_confirmed: bool
) -> TaskStatus:
    runs = _merge_run_reports(
        task, [process.tasks[task.name] for process in processes if task.name in process.tasks]
    )
    is_enabled = is_confirmed or task.runs_unconfirmed

    def moment(*ages: float | None) -> datetime | None:
        return None if ages[0] is None else now - timedelta(seconds=sum(filter(None, ages)))

    return TaskStatus(
        name=task.name,
        description=task.description,
        state=_derive_task_state(task, runs, processes) if is_enabled else TaskState.DISABLED,
        queue=task.queue or "",
        interval_seconds=task.interval_seconds,
        hangs_after_seconds=task.hangs_after_seconds,
        is_running=runs.running_seconds is not None,
        running_seconds=runs.running_seconds,
        last_run_at=moment(runs.ended_seconds, runs.duration_seconds),
        last_duration_seconds=runs.duration_seconds,
        runs=runs.runs,
        consecutive_failures=runs.failures,
        last_error=runs.error,
        last_error_at=moment(runs.error_seconds),
    )


def _merge_run_reports(task: Declaration, reports: Sequence[RunReport]) -> RunReport:
    """Combine the runs of a task in several processes."""
    ended = [report for report in reports if report.ended_seconds is not None]
    last = min(ended, key=lambda report: report.ended_seconds or 0.0, default=RunReport())
    failed = [report for report in reports if report.error]
    last_failed = min(failed, key=lambda report: report.error_seconds or 0.0, default=RunReport())
    running = [report.running_seconds for report in reports if report.running_seconds is not None]
    # All runs of a scheduled task do the same work, so a success anywhere ends its failures.
    has_recovered = bool(task.schedule) and not last.failures
    return RunReport(
        idle_seconds=min((report.idle_seconds for report in reports), default=float("inf")),
        running_seconds=max(running, default=None),
        ended_seconds=last.ended_seconds,
        duration_seconds=last.duration_seconds,
        runs=sum(report.runs for report in reports),
        failures=0 if has_recovered else max((report.failures for report in reports), default=0),
        error=last_failed.error,
        error_seconds=last_failed.error_seconds,
    )


def _derive_task_state(
    task: Declaration, runs: RunReport, processes: Sequence[ProcessReport]
) -> TaskState:
    role = Role.SCHEDULER if task.schedule else Role.CONSUMER
    uptimes = [process.uptime_seconds for process in processes if role in process.roles]
    if (runs.running_seconds or 0.0) > task.hangs_after_seconds:
        return TaskState.HANGING
    if task.queue is not None and not uptimes:
        return TaskState.STOPPED
    if runs.failures >= FAILING_AFTER_RUNS:
        return TaskState.FAILING
    if runs.running_seconds is not None:
        return TaskState.RUNNING
    if task.interval_seconds is None:
        return TaskState.IDLE
    is_late = min(runs.idle_seconds, max(uptimes)) > task.interval_seconds + LATE_AFTER_SECONDS
    return TaskState.LATE if is_late else TaskState.IDLE
