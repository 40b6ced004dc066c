"""Decides when it is this node's turn to make a backup."""

from functools import lru_cache

from cluster import selectors as cluster
from rs3gw.backup_status.backup_registers import ORDERS, REPORTS, key_of
from rs3gw.backup_status.core import backup_states
from rs3gw.backup_status.core.backup_plans import Schedule
from rs3gw.common import identity, process_state
from rs3gw.monitoring import task_list

# A node whose worker is dead still counts as up. It is asked so often while its backup is open.
ASK_SECONDS = 60


def next_look_at(schedule: Schedule, now: float) -> float:
    """Return when to decide again; a time up to `now` means that this node should begin."""
    own = identity.load().node_id
    report, order = REPORTS.read(key_of(schedule, own)), ORDERS.read(key_of(schedule, own))
    due_at = backup_states.due_at(schedule, report, order, now)
    is_late = now - max(due_at if report else 0, order.at if order else 0) >= ASK_SECONDS
    up = {node.node_id for node in cluster.routable()}
    while schedule.is_regional:
        in_charge = backup_states.node_in_charge(schedule, report, up)
        if in_charge == own:
            break
        if not is_late or in_charge not in up or not _is_worker_down(in_charge, now // ASK_SECONDS):
            return max(due_at, now) + ASK_SECONDS
        up.remove(in_charge)
    return due_at


def is_relieved(schedule: Schedule) -> bool:
    """Return whether this is not the usual node, and another has made the region's last backup."""
    own = identity.load().node_id
    report = REPORTS.read(key_of(schedule, own))
    if report is None or report.state is not backup_states.BackupState.DONE:
        return False
    return own not in (schedule.node_id, report.node_id)


@process_state.resettable
@lru_cache(maxsize=64)
def _is_worker_down(node_id: str, _minute: float) -> bool:
    return task_list.is_worker_down(node_id)
