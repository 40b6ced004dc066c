"""Work of the worker that a command on the node does in its own process."""

from collections.abc import Callable, Mapping

from cluster.services import leaving
from replication.jobs import turns
from replication.models import Comparison, HealingJob
from replication.repair.healing import scrub


def _compare(job_id: int) -> None:
    turns.run_time_slice(Comparison.objects.get(pk=job_id))


def _scrub_at_full_speed(job_id: int) -> None:
    job = HealingJob.objects.get(pk=job_id)
    while turn := turns.Turn.take_over(job):
        try:
            scrub.run_scrub(turn, tranquility=0.0)
        finally:
            turn.release()


WORK: Mapping[str, Callable[..., object]] = {
    "compare": _compare,
    "leave": leaving.leave,
    "scrub": _scrub_at_full_speed,
}
