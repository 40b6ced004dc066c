"""Copies this node's bodies to the others before it leaves the cluster.

A leaving node has no weight, so all of its bodies belong to other nodes. Both the worker and the
leave itself work on the job. A second attempt to leave continues where the first one stopped.
"""

from cluster.services import LeaveProgress, leaving
from replication.jobs.controls import start_local
from replication.log.errors import ControlError
from replication.models import OPEN_STATES, HealingItem, HealingJob, ItemKind, JobKind, JobState
from replication.repair.healing import disk_workers, healing_jobs
from rs3gw.bodies.body_holders import current_plan
from rs3gw.bodies.census import body_states, member_tables, rounds, sweeps
from rs3gw.common import clock, identity
from rs3gw.storage.disks import body_locations

STALL_SECONDS_MAX = 600.0
PAUSE_SECONDS = 0.2
TURN_SECONDS = 2.0
# With no more than this left to send, the node refuses writes: else it might never finish.
LAST_BODIES, LAST_BYTES = 2000, 2**30


def drain_and_wait(progress: LeaveProgress) -> None:
    """Wait until enough of the remaining nodes have every body of this node.

    Towards the end, the node begins to refuse writes.

    Raises:
        ControlError: Nothing was copied for `STALL_SECONDS_MAX`, or an operator stopped the job.
            The node is still leaving, and a second attempt continues the job.
        LeaveCancelled: An operator cancelled the leave.
    """
    if not _remaining_nodes():
        leaving.refuse_writes()
        return
    job = HealingJob.objects.filter(kind=JobKind.DRAIN, state__in=OPEN_STATES).first()
    here = [body_locations.contents_of(disk) for disk in body_states.current_view().places]
    totals = {
        "total_bodies": sum(one.bodies for one in here),
        "total_bytes": sum(one.size_bytes for one in here),
    }
    job = job or start_local(JobKind.DRAIN, "this node is leaving", fields=totals)
    deadline, seen = clock.monotonic() + STALL_SECONDS_MAX, -1
    while job.state == JobState.RUNNING:
        disk_workers.work_on("", ItemKind.SEND, TURN_SECONDS)
        _refuse_writes_near_end(job)
        healing_jobs.count_round(TURN_SECONDS)
        job.refresh_from_db()
        progress.report("copying objects to other nodes", job.done_bodies, job.total_bodies)
        if job.done_bodies + job.moved_bodies > seen:
            seen = job.done_bodies + job.moved_bodies
            deadline = clock.monotonic() + STALL_SECONDS_MAX
        if job.state == JobState.RUNNING and clock.monotonic() > deadline:
            raise ControlError(
                f"Objects are still being copied to other nodes: {job.done_bodies} of "
                f"{job.total_bodies} are done. The node stays and keeps copying; try to leave "
                "again later." + (f" {job.last_error}" if job.last_error else "")
            )
        clock.sleep(PAUSE_SECONDS)
    if job.state != JobState.DONE:
        raise ControlError(
            f"Copying objects to other nodes was {job.get_state_display().lower()}; the node "
            "stays. Resume that job, or leave again to start a new one."
        )


def _refuse_writes_near_end(job: HealingJob) -> None:
    ended = {(name, of) for name, _, is_open, of in member_tables.all_sweeps() if not is_open}
    items = HealingItem.objects.filter(job=job.pk).order_by()
    sizes = items.values_list("size_bytes", flat=True)[:LAST_BODIES]
    if (sweeps.LEAVE, job.pk) in ended and len(sizes) < LAST_BODIES and sum(sizes) < LAST_BYTES:
        # The census must not end the job before the last write is committed.
        with rounds.try_lock() as is_ours:
            if is_ours:
                leaving.refuse_writes()


def _remaining_nodes() -> list[str]:
    own = identity.load().node_id
    return [m.node_id for m in current_plan().members if m.weight > 0 and m.node_id != own]
