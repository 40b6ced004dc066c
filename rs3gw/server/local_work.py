"""Work of the worker that a command on the node does in its own process."""

from collections.abc import Callable, Mapping

from cluster.services import leaving
from replication.jobs import turns
from replication.models import Comparison, HealingJob
from replication.repair.healing import scrub
from rs3gw.backup.rehearsal import object_check
from rs3gw.common import data_location

# How long one turn of the removal of MinIO's files runs. The command shows its progress after each.
REMOVAL_TURN_SECONDS = 5.0


def _compare(job_id: int) -> None:
    turns.run_time_slice(Comparison.objects.get(pk=job_id))


def _scrub_at_full_speed(job_id: int) -> None:
    job = HealingJob.objects.get(pk=job_id)
    while turn := turns.Turn.take_over(job):
        try:
            scrub.run_scrub(turn, tranquility=0.0)
        finally:
            turn.release()


def _remove_files_of_minio(job_id: int) -> None:
    """Run one turn of the job that deletes MinIO's files in this process.

    This process may have the right to delete the files when the worker does not.
    """
    turns.run_time_slice(HealingJob.objects.get(pk=job_id), REMOVAL_TURN_SECONDS)


def _check_objects() -> None:
    """A running node checks with its own settings, such as those for Vault."""
    if not data_location.may_be_in_use():
        object_check.take_turn()


WORK: Mapping[str, Callable[..., object]] = {
    "compare": _compare,
    "leave": leaving.leave,
    "rehearsal": _check_objects,
    "removal": _remove_files_of_minio,
    "scrub": _scrub_at_full_speed,
}
