"""The background task that only a rehearsal has."""

from django.conf import settings

from replication.jobs import turns
from replication.models import CopyJob, JobState
from replication.models.jobs import OBJECT_KINDS
from rs3gw.backup.rehearsal import object_check
from rs3gw.common import clock, node_confirmation
from rs3gw.common.background_tasks.declarations import Every, background_task
from rs3gw.common.background_tasks.next_run import AGAIN, IDLE, NextRun
from rs3gw.common.background_tasks.steps import run_steps
from rs3gw.common.environment import rehearsal_mark


# One object may take hours to read.
@background_task(
    "rs3gw.backup.tasks.rehearse",
    Every(1.0 if settings.IS_REHEARSAL else 0.0, "rehearse"),
    hangs_after_seconds=86_400,
    runs_unconfirmed=True,
)
def rehearse(**_: object) -> NextRun:
    """On a rehearsal, check the objects, and run the jobs on objects that were started there."""
    if not node_confirmation.is_rehearsal():
        return IDLE
    run_steps(_run_own_jobs, object_check.take_turn)
    return AGAIN


def _run_own_jobs() -> None:
    """Those in the backup stay as they are: they would change what is to be checked."""
    if restored_at := rehearsal_mark.load(settings.RS3GW_DATA_DIR).restored_at:
        running = CopyJob.objects.filter(kind__in=OBJECT_KINDS, state=JobState.RUNNING)
        turns.run_jobs(running.filter(started_at__gte=clock.from_ms(int(restored_at * 1000))))
