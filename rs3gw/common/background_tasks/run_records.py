"""Runs tasks and records the runs of this process, in memory only."""

import threading
from collections.abc import Callable
from dataclasses import dataclass, field

from rs3gw.common import clock, node_confirmation, process_state
from rs3gw.common.background_tasks import clock_jumps
from rs3gw.common.background_tasks.declarations import Declaration
from rs3gw.common.background_tasks.error_summary import summarize

# A task may send the message for its next run just before it ends.
HANDOVER_SECONDS = 0.25
# Failures that do not recur are dropped after this time, or after three intervals if that is
# longer: the lane or region that they concern may be gone.
FAILURES_KEPT_SECONDS = 600.0
FAILING_ARGUMENTS_MAX = 100


@dataclass(frozen=True, slots=True, kw_only=True)
class RunReport:
    """The runs of one task in one process. Times are ages, so a clock that is set has no effect.

    Attributes:
        idle_seconds: Time since the task was last started, skipped or ended.
        running_seconds: Age of the oldest run in progress.
        ended_seconds: Time since the last run ended; `duration_seconds` is of that run.
        failures: Consecutive failed runs with the same arguments.
        error_seconds: Time since `error` was raised; later runs may have succeeded.
    """

    idle_seconds: float = 0.0
    running_seconds: float | None = None
    ended_seconds: float | None = None
    duration_seconds: float | None = None
    runs: int = 0
    failures: int = 0
    error: str = ""
    error_seconds: float | None = None


@dataclass(slots=True)
class _Record:
    """Times are monotonic. `running` has arguments and start, `failures` count and expiry."""

    active_at: float = 0.0
    running: list[tuple[str, float]] = field(default_factory=list)
    ended_at: float | None = None
    duration_seconds: float | None = None
    runs: int = 0
    failures: dict[str, tuple[int, float]] = field(default_factory=dict)
    error: str = ""
    error_at: float | None = None

    def copies(self, arguments: str) -> int:
        return sum(other == arguments for other, _ in self.running)

    def add_failure(self, task: Declaration, arguments: str, error: str, now: float) -> None:
        count, expires_at = self.failures.pop(arguments, (0, now))
        kept = [FAILURES_KEPT_SECONDS, *(3 * entry.interval_seconds for entry in task.schedule)]
        self.failures[arguments] = count + 1 if now <= expires_at else 1, now + max(kept)
        if len(self.failures) > FAILING_ARGUMENTS_MAX:
            del self.failures[next(iter(self.failures))]
        self.error, self.error_at = error, now

    def report(self, now: float) -> RunReport:
        def age(moment: float | None) -> float | None:
            return None if moment is None else now - moment

        return RunReport(
            idle_seconds=now - self.active_at,
            running_seconds=age(min((started for _, started in self.running), default=None)),
            ended_seconds=age(self.ended_at),
            duration_seconds=self.duration_seconds,
            runs=self.runs,
            failures=max((n for n, until in self.failures.values() if now <= until), default=0),
            error=self.error,
            error_seconds=age(self.error_at),
        )


_changed = threading.Condition()
_records: dict[str, _Record] = process_state.resettable({})


def run[T](task: Declaration, work: Callable[[], T], arguments: str = "") -> T | None:
    """Run and record `work`; return None if the task may not run here or is running already.

    Args:
        arguments: Distinguishes runs that may overlap and fail independently, such as of two lanes.
    """
    may_run = task.runs_unconfirmed or node_confirmation.is_confirmed()
    with _changed:
        record = _records.get(task.name) or _records.setdefault(task.name, _Record())
        record.active_at = clock.monotonic()
        if not may_run or not _changed.wait_for(
            lambda: record.copies(arguments) < task.copies_max, HANDOVER_SECONDS
        ):
            return None
        started_at = clock.monotonic()
        record.running.append((arguments, started_at))
    error = ""
    try:
        clock_jumps.check()
        return work()
    except BaseException as raised:
        error = summarize(raised)
        raise
    finally:
        with _changed:
            record.running.remove((arguments, started_at))
            record.active_at = record.ended_at = now = clock.monotonic()
            record.duration_seconds = round(now - started_at, 6)
            record.runs += 1
            if error:
                record.add_failure(task, arguments, error, now)
            else:
                record.failures.pop(arguments, None)
            _changed.notify_all()


def record_skipped_run(name: str) -> None:
    """Record that the scheduler did not start a task, because it has no work."""
    with _changed:
        record = _records.get(name) or _records.setdefault(name, _Record())
        record.active_at = clock.monotonic()


def reports() -> dict[str, RunReport]:
    """Return the runs of this process, by the name of the task."""
    with _changed:
        now = clock.monotonic()
        return {name: record.report(now) for name, record in _records.items()}
