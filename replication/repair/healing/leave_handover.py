"""Copies this node's bodies to the others before it leaves the cluster.

A leaving node has no weight, so all of its bodies belong to other nodes. Both the worker and the
leave itself work on the job. A second attempt to leave continues where the first one stopped.
"""

from collections.abc import Sequence

from django.conf import settings

from cluster import selectors as cluster_selectors
from cluster.core.node import Lifecycle
from cluster.services import LeaveProgress
from replication.bodies import body_reads, body_requests
from replication.bodies.body_holders import current_plan
from replication.bodies.body_requests import EMPTY_INVENTORY
from replication.jobs import turns
from replication.jobs.controls import start_local
from replication.jobs.turns import Turn
from replication.log.errors import ControlError
from replication.models import OPEN_STATES, HealingJob, JobKind, JobState
from replication.repair.healing import body_checks, fetch_and_rebalance
from rs3gw.common import clock, identity
from rs3gw.storage.core.disk_states import DiskState
from rs3gw.storage.disks import blobs, body_locations
from rs3gw.storage.disks.body_locations import Body

STALL_SECONDS_MAX = 600.0
PAUSE_SECONDS = 0.2
TURN_SECONDS = 2.0
RETRY_SECONDS = 1.0


def drain_and_wait(progress: LeaveProgress) -> None:
    """Wait until enough of the remaining nodes have every body of this node.

    Raises:
        ControlError: Nothing was copied for `STALL_SECONDS_MAX`, or an operator stopped the job.
            The node is still leaving, and a second attempt continues the job.
        LeaveCancelled: An operator cancelled the leave.
    """
    if not _remaining_nodes():
        return
    job = HealingJob.objects.filter(kind=JobKind.DRAIN, state__in=OPEN_STATES).first()
    job = job or start_local(
        JobKind.DRAIN, "this node is leaving", fields=body_checks.estimate_totals(JobKind.DRAIN)
    )
    deadline, seen = clock.monotonic() + STALL_SECONDS_MAX, -1
    while job.state == JobState.RUNNING:
        turns.run_time_slice(job, TURN_SECONDS)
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


def _remaining_nodes() -> list[str]:
    own = identity.load().node_id
    return [m.node_id for m in current_plan().members if m.weight > 0 and m.node_id != own]


def run_drain_job(turn: Turn[HealingJob]) -> None:
    if cluster_selectors.read_fresh_snapshot().own.lifecycle != Lifecycle.LEAVING:
        turn.finish("The node is no longer leaving.")
        return
    while turn.should_continue():
        page = body_checks.next_page(turn.job)
        if not page:
            turn.finish()
            return
        named = dict(body for entry in page for body in entry.bodies())
        if _copy_all(turn, [body for body in named.items() if _has_local_file(*body)]):
            turn.set_error("")
            body_checks.advance_cursor(turn, page)
        else:
            turn.sleep(RETRY_SECONDS)


def _has_local_file(sha256: str, size_bytes: int) -> bool:
    """A file on a failed disk counts until a person gives that disk up: it may be the only copy."""
    if body_reads.is_inline(size_bytes):
        return False
    disk = body_locations.locate(sha256).disk
    is_unavailable = disk is not None and disk.path and disk.state != DiskState.OK
    return bool(is_unavailable) or blobs.stored_bytes(sha256) == size_bytes


def _copy_all(turn: Turn[HealingJob], local: Sequence[Body]) -> bool:
    """Send bodies to nodes that stay; return whether enough of them have each one.

    If a node where a body belongs cannot be reached, the next one in order takes the copy.
    """
    if not local:
        return True
    nodes = {node.node_id: node for node in body_requests.reachable_peers()}
    staying = len(_remaining_nodes())
    needed = min(settings.RS3GW_REPLICATION_FACTOR or staying, staying)
    plan = current_plan()

    def targets(sha256: str) -> list[str]:
        return [node_id for node_id in plan.holders(sha256, 0) if node_id in nodes][:needed]

    if not fetch_and_rebalance.send_to_targets(turn, local, nodes, targets):
        return False
    answers = fetch_and_rebalance.fetch_target_inventories(local, nodes, targets)
    for sha256, _ in local:
        holders = [n for n in targets(sha256) if sha256 in answers.get(n, EMPTY_INVENTORY).present]
        if len(holders) < needed:
            turn.set_error(
                f"{sha256[:16]}… is on {len(holders)} of the {needed} nodes that it must be on; "
                f"{len(nodes)} can be reached."
            )
            return False
    return True
