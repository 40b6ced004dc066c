"""Takes nodes out of the cluster: this one, when it leaves, or a failed one.

The worker does it in a thread. Its progress is stored, and it can be cancelled until the end.
"""

import logging
import threading

from django.db import connection, transaction

from cluster import conf, selectors
from cluster.core.node import LABEL_REFUSES_WRITES, LABEL_SET, Lifecycle, Liveness, NodeInfo
from cluster.models import LeaveRun, LeaveState
from cluster.rpc.membership_endpoints import LEAVE
from cluster.services import broadcast, hooks, leave_progress, member_table, removal, shutting_out
from cluster.services.errors import ClusterConflict, require_enabled
from cluster.services.leave_progress import LeaveCancelled, LeaveInterrupted, LeaveProgress
from cluster.services.worker_memory import WorkerMemory
from rs3gw.common import clock
from rs3gw.common.commit_detection import cached_while_quiet
from rs3gw.common.errors import Rs3gwError

logger = logging.getLogger(__name__)
LAST_STEP = "informing the other nodes"
# For the commit of a write that was accepted at the last moment.
LAST_COMMIT_SECONDS = 0.5


def request_leave(requested_by: str = "") -> LeaveRun:
    """Let the worker take this node out of the cluster, if the others have room."""
    if not _may_leave():
        raise ClusterConflict("This node has left already.")
    if leave_progress.unfinished_run() is None:
        hooks.require_room_to_leave(selectors.self_info().node_id)
    return leave_progress.get_or_create_run(requested_by)


def cancel_leave() -> bool:
    """Cancel a leave; return whether there was one. Raises `ClusterConflict` if it is too late."""
    row = member_table.own_row()
    if leave_progress.cancel():
        return True
    if row is not None and row.state == Lifecycle.LEFT:
        raise ClusterConflict("This node has left; run `rs3gw join` to rejoin.")
    return _stop_leaving()


def leave(requested_by: str = "") -> list[str]:
    """Leave the cluster in this process; return the nodes that were notified.

    At least one node that is up must be notified, or the others would wait for this one forever.
    If none could be, this raises `ClusterConflict`, and calling it again is safe.
    """
    if not _may_leave():
        return []
    progress = leave_progress.claim_run(request_leave(requested_by))
    if progress is None:
        raise ClusterConflict(
            "The worker is already removing this node from the cluster. `rs3gw leave` shows the "
            "progress."
        )
    return _leave_and_store_result(progress)


def _may_leave() -> bool:
    require_enabled()
    row = member_table.own_row()
    return row is not None and row.state != Lifecycle.LEFT


def _leave_and_store_result(progress: LeaveProgress) -> list[str]:
    try:
        notified = _leave(progress)
    except LeaveCancelled as error:
        leave_progress.finish(progress.run, LeaveState.CANCELLED, error=error.message)
        _stop_leaving()
        raise
    except LeaveInterrupted:
        leave_progress.release_run(progress.run)
        raise
    except Exception as error:
        leave_progress.finish(progress.run, LeaveState.FAILED, error=str(error))
        _accept_writes()
        raise
    leave_progress.finish(progress.run, LeaveState.DONE, notified=notified)
    return notified


def _leave(progress: LeaveProgress) -> list[str]:
    row = member_table.own_row()
    if row is None or row.state == Lifecycle.LEFT:
        return []
    is_member = row.is_member
    progress.report("announcing the leave", 0, 1)
    member_table.update_own_state(Lifecycle.LEAVING, is_member=is_member, reason="asked to leave")
    _send_own_record(selectors.read_fresh_snapshot().peers)
    for hand_over in hooks.on_leaving:
        hand_over(progress)
    peers = selectors.read_fresh_snapshot().peers
    progress.report(LAST_STEP, 0, len(peers), is_urgent=True)
    labels = shutting_out.leave_labels() | ({LABEL_REFUSES_WRITES: LABEL_SET} if peers else {})
    member_table.update_own_state(
        Lifecycle.LEFT, is_member=False, reason="asked to leave", labels=labels
    )
    notified = _send_own_record(peers)
    if not notified and any(peer.liveness == Liveness.ALIVE for peer in peers):
        member_table.update_own_state(
            Lifecycle.STARTING, is_member=is_member, reason="no node could be notified"
        )
        raise ClusterConflict("No other node could be informed. Try again when one can be reached.")
    return notified


def refuse_writes() -> None:
    """Refuse writes for the rest of the leave; return when all processes of this node do."""
    now = selectors.read_fresh_snapshot()
    if now.own.lifecycle == Lifecycle.LEAVING and now.peers and not now.is_closed_by_leave:
        member_table.update_own_state(
            Lifecycle.LEAVING,
            is_member=now.own.is_member,
            reason="handing over the last writes",
            labels={LABEL_REFUSES_WRITES: LABEL_SET},
        )
        clock.sleep(selectors.SNAPSHOT_SECONDS + LAST_COMMIT_SECONDS)


def _accept_writes() -> None:
    now = selectors.read_fresh_snapshot()
    if now.own.lifecycle == Lifecycle.LEAVING and now.is_closed_by_leave:
        member_table.update_own_state(
            Lifecycle.LEAVING, is_member=now.own.is_member, reason="the leave failed", labels={}
        )


def _stop_leaving() -> bool:
    """Start this node again if it is leaving; return whether it was."""
    row = member_table.own_row()
    if row is None or row.state != Lifecycle.LEAVING:
        return False
    reason = "the leave was cancelled"
    member_table.update_own_state(Lifecycle.STARTING, is_member=row.is_member, reason=reason)
    return True


def _send_own_record(peers: list[NodeInfo]) -> list[str]:
    """Return the peers that accepted this node's record."""
    return list(broadcast.call_nodes(peers, LEAVE, member_table.own_record()))


_unfinished_run = cached_while_quiet(leave_progress.unfinished_run, is_lasting=lambda run: not run)


def resume(memory: WorkerMemory) -> None:
    """Continue a leave that waits, in a thread: the ticks must go on."""
    if not conf.is_enabled() or (memory.leaving is not None and memory.leaving.is_alive()):
        return
    run = _unfinished_run()
    progress = leave_progress.claim_run(run) if run is not None else None
    if progress is not None:
        memory.leaving = threading.Thread(
            target=_leave_in_thread, args=(progress,), name="leave", daemon=True
        )
        memory.leaving.start()


def _leave_in_thread(progress: LeaveProgress) -> None:
    try:
        _leave_and_store_result(progress)
    except Rs3gwError as error:
        logger.warning("this node has not left: %s", error.message)
    except Exception:
        logger.exception("this node has not left")
    finally:
        connection.close()


def remove(node_id: str, *, is_forced: bool = False, removed_by: str = "") -> None:
    """Remove a node that failed and will not return.

    A node that waits for others before it can join may be removed too. `is_forced` removes it
    without a majority, so the others may still hear it.
    """
    require_enabled()
    row = selectors.read_fresh_snapshot().rows.get(node_id)
    if row is None or row.state == Lifecycle.LEFT:
        raise ClusterConflict(f"{node_id} is not a member.")
    if row.is_self:
        raise ClusterConflict("You cannot remove the node you are on. Let it leave instead.")
    if row.liveness != Liveness.FAILED and selectors.node_info_from_row(row).awaits is None:
        raise ClusterConflict(
            f"{node_id} is {row.liveness}: only a failed node can be removed. If it has just "
            "stopped, try again in a minute. If it runs, drain it on the page Nodes, or run "
            "`rs3gw leave` on its machine."
        )
    if not is_forced and not selectors.is_quorum_available():
        raise ClusterConflict(
            "Less than half of the members can be reached, so the others may still be in contact "
            f"with {node_id}. Force the removal if you know that they are gone too. Changes that "
            "only the lost nodes had are then lost."
        )
    with transaction.atomic():
        if not removal.remove(row, removed_by=removed_by, is_forced=is_forced):
            raise ClusterConflict(f"The state of {node_id} has just changed. Try again.")
        shutting_out.replace_secret(node_id)
    selectors.invalidate_cache()
    broadcast.broadcast_record(node_id)
    shutting_out.announce(node_id)
