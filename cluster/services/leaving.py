"""Takes nodes out of the cluster: this one, when it leaves, or a failed one.

The worker does it in a thread. Its progress is stored, and it can be cancelled until the end.
"""

import logging
import threading

from django.db import connection

from cluster import conf, selectors
from cluster.core.node import Lifecycle, Liveness
from cluster.models import LeaveRun, LeaveState
from cluster.services import broadcast, hooks, leave_progress, member_table, removal
from cluster.services.errors import ClusterConflict, require_enabled
from cluster.services.leave_progress import LeaveCancelled, LeaveInterrupted, LeaveProgress
from cluster.services.worker_memory import WorkerMemory

logger = logging.getLogger(__name__)
PATH_LEAVE = "/_cluster/leave"
LAST_STEP = "informing the other nodes"


def request_leave(requested_by: str = "") -> LeaveRun:
    """Let the worker take this node out of the cluster."""
    run = leave_progress.begin(requested_by) if _may_leave() else None
    if run is None:
        raise ClusterConflict("This node has left already.")
    return run


def cancel_leave() -> bool:
    """Cancel a leave; return whether there was one. Raises `ClusterConflict` if it is too late."""
    row = member_table.own_row()
    if leave_progress.cancel():
        return True
    if row is not None and row.state == Lifecycle.LEFT:
        raise ClusterConflict("This node has left; `rs3gw join` brings it back.")
    if row is None or row.state != Lifecycle.LEAVING:
        return False
    _go_back(is_member=row.is_member)
    return True


def leave(requested_by: str = "") -> list[str]:
    """Leave the cluster in this process; return the nodes that were notified.

    At least one node that is up must be notified, or the others would wait for this one for ever.
    If none could be, this raises `ClusterConflict`, and calling it again is safe.
    """
    if not _may_leave():
        return []
    run = leave_progress.begin(requested_by)
    taken = leave_progress.take(run)
    if taken is None:
        raise ClusterConflict(
            "The worker is already working on this. `rs3gw leave` shows the progress."
        )
    return carry_out(taken)


def _may_leave() -> bool:
    require_enabled()
    row = member_table.own_row()
    return row is not None and row.state != Lifecycle.LEFT


def carry_out(reports: LeaveProgress) -> list[str]:
    try:
        notified = _leave(reports)
    except LeaveCancelled as error:
        leave_progress.finish(reports.run, LeaveState.CANCELLED, error=error.message)
        row = member_table.own_row()
        if row is not None and row.state == Lifecycle.LEAVING:
            _go_back(is_member=row.is_member)
        raise
    except LeaveInterrupted:
        leave_progress.give_back(reports.run)
        raise
    except Exception as error:
        leave_progress.finish(reports.run, LeaveState.FAILED, error=str(error))
        raise
    leave_progress.finish(reports.run, LeaveState.DONE, told=notified)
    return notified


def _leave(reports: LeaveProgress) -> list[str]:
    row = member_table.own_row()
    if row is None or row.state == Lifecycle.LEFT:
        return []
    is_member = row.is_member
    reports.report("announcing the leave", 0, 1)
    member_table.change_own(Lifecycle.LEAVING, is_member=is_member, reason="asked to leave")
    broadcast.tell(PATH_LEAVE)
    for finish in hooks.on_leaving:
        finish(reports)
    peers = {n.address: n.node_id for n in selectors.read().members if not n.is_self}
    alive = [node for node in selectors.peers() if node.liveness == Liveness.ALIVE]
    reports.report(LAST_STEP, 0, len(peers), is_urgent=True)
    member_table.change_own(Lifecycle.LEFT, is_member=False, reason="asked to leave")
    notified = broadcast.tell(PATH_LEAVE, addresses=list(peers))
    if alive and not notified:
        member_table.change_own(
            Lifecycle.STARTING, is_member=is_member, reason="no node could be notified"
        )
        raise ClusterConflict("No other node could be informed. Try again when one can be reached.")
    return [peers[address] for address in notified]


def _go_back(*, is_member: bool) -> None:
    member_table.change_own(
        Lifecycle.STARTING, is_member=is_member, reason="the leave was cancelled"
    )


def go_on(memory: WorkerMemory) -> None:
    """Continue a leave that waits, in a thread: the ticks must go on."""
    if not conf.is_enabled() or (memory.leaving is not None and memory.leaving.is_alive()):
        return
    run = leave_progress.open_run()
    taken = leave_progress.take(run) if run is not None else None
    if taken is not None:
        memory.leaving = threading.Thread(target=_run, args=(taken,), name="leave", daemon=True)
        memory.leaving.start()


def _run(reports: LeaveProgress) -> None:
    try:
        carry_out(reports)
    except ClusterConflict as error:
        logger.warning("this node has not left: %s", error.message)
    except Exception:
        logger.exception("this node has not left")
    finally:
        connection.close()


def remove(node_id: str, *, is_forced: bool = False, removed_by: str = "") -> None:
    """Remove a node that failed and will not return.

    A node that waits for others before it can join may be removed too: if several disks are lost at
    once, such nodes wait for each other. `is_forced` removes it without a majority, so the others
    may still hear it.
    """
    require_enabled()
    now = selectors.read()
    row = now.rows.get(node_id)
    if row is None or row.state == Lifecycle.LEFT:
        raise ClusterConflict(f"{node_id} is not a member.")
    if row.is_self:
        raise ClusterConflict("You cannot remove the node you are on. Let it leave instead.")
    if row.liveness != Liveness.FAILED and selectors.info_of(row).awaits is None:
        raise ClusterConflict(
            f"{node_id} is {row.liveness}: only a failed node can be removed. "
            f"Let it leave by itself at {row.admin_url or row.address}."
        )
    if not is_forced and not selectors.is_quorum_available():
        raise ClusterConflict(
            "Less than half of the members can be reached, so the others may still hear "
            f"{node_id}. Force it if you know that they are gone too. Changes that only the lost "
            "nodes had are then lost."
        )
    if not removal.remove(row, removed_by=removed_by, is_forced=is_forced):
        raise ClusterConflict(f"The state of {node_id} has just changed. Try again.")
    broadcast.announce(node_id)
