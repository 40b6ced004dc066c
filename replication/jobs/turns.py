"""Runs jobs in turns: one process at a time works on a job, for a limited time."""

import logging
import math
import uuid
from collections.abc import Callable, Iterable
from contextlib import suppress
from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import Any

from django.core.exceptions import ObjectDoesNotExist
from django.db.models import Q

from replication.core.job_state import DesiredState, JobSpec
from replication.jobs.job_registers import publish_job, publish_progress
from replication.log import job_owners
from replication.log.errors import ControlError, WriteRefused
from replication.models import CopyJob, Job, JobState
from replication.models.jobs import RUNNABLE_STATES
from rs3gw.bodies.errors import TransferInterrupted
from rs3gw.common import clock, database, identity, stopping
from rs3gw.common.errors import Rs3gwError

logger = logging.getLogger(__name__)
TURN_SECONDS_MAX = 25.0
ROUND_SECONDS_MAX = 120.0
POLL_SECONDS = 0.5
PROBLEM_CHARS_MAX = 2000


class Turn[J: Job]:
    """A time slice of one process on one job. It ends early if the job is paused or cancelled.

    Change the fields of `job`, such as its cursor, and call `save`.
    """

    def __init__(self, job: J, seconds_max: float) -> None:
        self.job = job
        self._saved_at = clock.monotonic()
        self._ends_at = self._saved_at + seconds_max
        self._should_run = True
        self._result: JobState | None = None
        if isinstance(job, CopyJob):
            job.node = identity.load().node_id

    @classmethod
    def take(cls, job: J, seconds_max: float = TURN_SECONDS_MAX) -> Turn[J] | None:
        """Begin a turn; return None when the job does not run, or another process works on it."""
        now = clock.utcnow()
        is_free = Q(lease_until=None) | Q(lease_until__lt=now)
        free = _job_queryset(job).filter(is_free, state__in=RUNNABLE_STATES)
        taken = free.update(
            state=JobState.RUNNING, lease_token=uuid.uuid4().hex, lease_until=_lease_end(job)
        )
        job.refresh_from_db()
        return cls(job, seconds_max) if taken else None

    @classmethod
    def take_over(cls, job: J) -> Turn[J] | None:
        """End the turn of another process, and begin one without a time limit.

        Returns None when the job does not run. Raises `ControlError` if its lease does not end.
        """
        deadline = clock.monotonic() + 2 * job.LEASE_SECONDS
        while (turn := cls.take(job, math.inf)) is None and job.state in RUNNABLE_STATES:
            if clock.monotonic() > deadline:
                raise ControlError("Another process holds the job. Cancel it, and start it again.")
            # As at a pause, the other process stops and saves its position.
            _job_queryset(job).filter(state=JobState.RUNNING).update(state=JobState.WAITING)
            clock.sleep(POLL_SECONDS)
        return turn

    def should_continue(self) -> bool:
        """Return whether there is time left and the job should keep running."""
        return clock.monotonic() < self._ends_at and not self.is_halted()

    def is_halted(self) -> bool:
        """Return whether the job was paused, cancelled or taken over, or this process stops."""
        if self._should_run and clock.monotonic() - self._saved_at >= POLL_SECONDS:
            self.save()
        return not self._should_run or stopping.is_stopping()

    def is_over(self) -> bool:
        """Return whether to stop, without reading the database; safe to call from any thread."""
        is_late = clock.monotonic() >= self._ends_at
        return is_late or not self._should_run or stopping.is_stopping()

    def ran_out_of_time(self) -> bool:
        """Return whether the turn ended only because its time ran out."""
        is_late = clock.monotonic() >= self._ends_at
        return is_late and self._should_run and self._result is None and not stopping.is_stopping()

    def sleep(self, seconds: float) -> None:
        """Sleep, at most until the turn ends."""
        until = clock.monotonic() + seconds
        while self.should_continue() and (left := until - clock.monotonic()) > 0:
            clock.sleep(min(left, POLL_SECONDS))

    def set_error(self, problem: str) -> None:
        """Set the job's error message; "" clears it."""
        self.job.last_error = problem[:PROBLEM_CHARS_MAX]

    def save(self) -> None:
        """Save the progress, renew the lease, and check whether the job should still run."""
        rows = _job_queryset(self.job).filter(
            lease_token=self.job.lease_token, state=JobState.RUNNING
        )
        self._should_run = bool(rows.update(**self._progress(), lease_until=_lease_end(self.job)))

    def finish(self, problem: str | None = None, state: JobState = JobState.DONE) -> None:
        """End the job with this turn; `problem` replaces its last error message."""
        self._result = state
        if problem is not None:
            self.set_error(problem)

    def release(self) -> None:
        """End the turn, so that another one may begin."""
        # Make the copied objects durable before the job is shown as done, because a user may then
        # delete their source. Otherwise the worker's changes would reach the journal only with the
        # next answer to a client.
        has_copied = isinstance(self.job, CopyJob) and self._result is not None
        if has_copied:
            database.wait_for_sync()
        fields = {**self._progress(), "lease_until": None, "lease_token": ""}
        end = {"state": self._result, "finished_at": clock.utcnow()} if self._result else {}
        rows = _job_queryset(self.job).filter(lease_token=self.job.lease_token)
        self._should_run = bool(rows.filter(state=JobState.RUNNING).update(**fields, **end))
        # A job that was paused meanwhile keeps the position that it has reached.
        is_ours = self._should_run or rows.update(**fields)
        if isinstance(self.job, CopyJob) and is_ours:
            # A node that has left its region writes nothing. Another one takes the job over.
            with suppress(WriteRefused):
                publish_progress(self.job, is_done=self._should_run and self._result is not None)
        if has_copied:
            database.wait_for_sync()
        # The job may have been deleted during its turn.
        with suppress(ObjectDoesNotExist):
            self.job.refresh_from_db()

    def _progress(self) -> dict[str, Any]:
        now = clock.monotonic()
        self.job.worked_seconds += now - self._saved_at
        self._saved_at = now
        fields = {name: getattr(self.job, name) for name in self.job.PROGRESS}
        return {**fields, "worked_at": clock.utcnow()}


def _job_queryset(job: Job) -> Any:
    return type(job)._default_manager.filter(pk=job.pk)


def _lease_end(job: Job) -> datetime:
    return clock.utcnow() + timedelta(seconds=job.LEASE_SECONDS)


@dataclass(frozen=True, slots=True, kw_only=True)
class JobHandler:
    """How jobs of one kind run.

    Attributes:
        work: Works on a job while `turn.should_continue()`, and calls `turn.finish()` at its end.
        check: Raises `ControlError` for an invalid spec.
        is_due: Whether a running job has anything to do now.
        ends_on_error: Whether an error fails the job; otherwise the next turn retries.
        started_by: If `POST /api/jobs/` cannot start this kind: what to use instead.
    """

    work: Callable[[Turn[Any]], None]
    check: Callable[[JobSpec], None] = lambda order: None
    is_due: Callable[[Any], bool] = lambda job: True
    ends_on_error: bool = False
    started_by: str = ""


kinds: dict[str, JobHandler] = {}


def run_jobs(jobs: Iterable[Job]) -> bool:
    """Give each job a turn; return whether one ran out of time and can continue at once."""
    ends_at = clock.monotonic() + ROUND_SECONDS_MAX
    is_cut_off = False
    for job in jobs:
        if clock.monotonic() >= ends_at:
            break
        if kinds[job.kind].is_due(job) or _has_bucket_owner_changed(job):
            is_cut_off |= run_time_slice(job)
    return is_cut_off


def run_time_slice(job: Job, seconds_max: float = TURN_SECONDS_MAX) -> bool:
    """Run one turn of a job; return whether it stopped only because its time ran out."""
    kind = kinds[job.kind]
    turn = Turn.take(job, seconds_max)
    if turn is None:
        return False
    try:
        if _has_bucket_owner_changed(job):
            _cancel(turn)
        else:
            kind.work(turn)
    except TransferInterrupted:
        # A bandwidth limit or a pause ended the transfer; the next turn repeats it.
        turn.set_error("")
    except Exception as error:
        problem = f"{type(error).__name__}: {error}"
        if isinstance(error, Rs3gwError):
            problem = error.message
        else:
            logger.exception("%s stopped with an unexpected error", job)
        if kind.ends_on_error:
            turn.finish(problem, JobState.FAILED)
        else:
            turn.set_error(problem)
    finally:
        turn.release()
    return turn.ran_out_of_time()


def _has_bucket_owner_changed(job: Job) -> bool:
    return isinstance(job, CopyJob) and job_owners.has_bucket_owner_changed(job)


def _cancel(turn: Turn[Any]) -> None:
    """Cancel a job on every node, because another account has the name of its bucket now."""
    turn.set_error(job_owners.bucket_gone_message(turn.job))
    if order := job_owners.ORDERS.read(turn.job.name):
        publish_job(turn.job.name, {**order, "wish": str(DesiredState.CANCEL)}, author="")
