"""Progress and cancellation of a leave, stored in the database."""

import secrets
from datetime import timedelta

from django.db.models import Q

from cluster.models import LeaveRun, LeaveState
from cluster.services.errors import ClusterConflict
from rs3gw.common import clock, stopping
from rs3gw.common.prepared_query import prepared

REPORT_SECONDS = 0.5
ABANDONED_SECONDS = 180
OPEN_STATES = (LeaveState.WAITING, LeaveState.RUNNING)
_open_runs = prepared(LeaveRun.objects.filter(state__in=OPEN_STATES))


class LeaveCancelled(ClusterConflict):
    """An operator cancelled the leave; the node returns to service."""

    default_message = "The leave was cancelled."


class LeaveInterrupted(ClusterConflict):
    """This process stops; the worker continues the leave after its restart."""

    default_message = "This process is stopping. The leave continues when the worker is started."


class LeaveProgress:
    """Receives the progress of a leave's steps, at least once a second.

    A report raises `LeaveCancelled` if somebody cancelled the leave.
    """

    def __init__(self, run: LeaveRun, token: str) -> None:
        self.run = run
        self._token = token
        self._written_at = 0.0
        self._step = ""
        self._began_at = clock.monotonic()
        self._began_done = 0

    def report(self, step: str, done: int, total: int, *, is_urgent: bool = False) -> None:
        """Store the progress of a step: `done` of `total`, in whatever the step counts.

        Writes at most twice a second unless `is_urgent`. Raises `LeaveCancelled`, also if another
        process has taken over, and `LeaveInterrupted` if this process stops.
        """
        if stopping.is_stopping():
            raise LeaveInterrupted
        now = clock.monotonic()
        if step != self._step:
            self._step, self._began_at, self._began_done = step, now, done
            is_urgent = True
        if not is_urgent and now - self._written_at < REPORT_SECONDS:
            return
        self._written_at = now
        spent = now - self._began_at
        rate = max(0, done - self._began_done) / spent if spent > 0 else 0.0
        row = LeaveRun.objects.filter(pk=self.run.pk, owner=self._token, is_cancelled=False)
        fields = {"step": step, "done": done, "total": total, "rate_per_second": rate}
        if not row.update(**fields, updated_at=clock.utcnow()):
            raise LeaveCancelled


def unfinished_run() -> LeaveRun | None:
    return next(iter(_open_runs()), None)


def get_or_create_run(requested_by: str) -> LeaveRun:
    """Return the open leave, or a new one."""
    now = clock.utcnow()
    return unfinished_run() or LeaveRun.objects.create(
        requested_by=requested_by[:150], created_at=now, updated_at=now
    )


def claim_run(run: LeaveRun) -> LeaveProgress | None:
    """Take a leave over for this process; return None if another process is working on it."""
    token, now = secrets.token_hex(8), clock.utcnow()
    is_free = Q(owner="") | Q(updated_at__lt=now - timedelta(seconds=ABANDONED_SECONDS))
    row = LeaveRun.objects.filter(is_free, pk=run.pk, state__in=OPEN_STATES)
    if not row.update(owner=token, state=LeaveState.RUNNING, updated_at=now):
        return None
    return LeaveProgress(run, token)


def release_run(run: LeaveRun) -> None:
    """Let another process continue a leave."""
    LeaveRun.objects.filter(pk=run.pk, state=LeaveState.RUNNING).update(
        state=LeaveState.WAITING, owner=""
    )


def finish(
    run: LeaveRun, state: LeaveState, *, error: str = "", notified: list[str] | None = None
) -> None:
    now = clock.utcnow()
    LeaveRun.objects.filter(pk=run.pk, state__in=OPEN_STATES).update(
        state=state, error=error, told=notified or [], updated_at=now, finished_at=now
    )


def record_return() -> None:
    """Mark the last completed leave as cancelled, because this node is joining again.

    Otherwise its status would still say that the node has left, and an operator might erase it.
    """
    latest = LeaveRun.objects.first()
    if latest is not None and latest.state == LeaveState.DONE:
        latest.state, latest.error = LeaveState.CANCELLED, "The node has joined again since."
        latest.save(update_fields=["state", "error"])


def cancel() -> bool:
    """Cancel the open leave; return whether there is one. Its next report ends it."""
    return bool(LeaveRun.objects.filter(state__in=OPEN_STATES).update(is_cancelled=True))
