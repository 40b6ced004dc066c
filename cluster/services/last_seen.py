"""Marks a peer as up when it was heard, unless it fails again and again."""

from collections.abc import Collection
from datetime import datetime

from cluster import conf
from cluster.core.node import Lifecycle, Liveness
from cluster.models import Node
from cluster.services import member_table
from rs3gw.common import clock

LAST_SEEN_STALE_INTERVALS = 1.5


def saw(node_id: str, incarnation: int, row: Node | None) -> None:
    """Note that a peer was heard.

    A peer with an older incarnation than the known one has lost its disk or was restored from a
    copy. It is told so, and counts as up when it has caught up.
    """
    if row is None or row.state == Lifecycle.LEFT or incarnation < row.incarnation:
        return
    now_at = clock.utcnow()
    if row.liveness != Liveness.ALIVE:
        for _ in range(member_table.ATTEMPTS_MAX):
            fresh = Node.objects.get(node_id=node_id)
            liveness, reason = _as_heard(fresh)
            heard = {"liveness": liveness.value, "last_seen": now_at}
            if fresh.liveness == liveness:
                touch([node_id])
                return
            if member_table.change(fresh, heard, reason=reason):
                return
    elif _is_last_seen_stale(row, now_at):
        # Usually the worker's own heartbeats keep this fresh and nothing is written here.
        touch([node_id])
        row.last_seen = now_at


def _as_heard(row: Node) -> tuple[Liveness, str]:
    """Return the state of a node that was heard, and why. One that is held back stays suspect."""
    if member_table.is_held(row):
        return Liveness.SUSPECT, (
            f"answers again, but is unstable: not used until {row.held_until:%H:%M:%S}"
        )
    return Liveness.ALIVE, "was heard again"


def _is_last_seen_stale(row: Node, now_at: datetime) -> bool:
    age = (now_at - row.last_seen).total_seconds()
    interval = conf.cluster_config().heartbeat_interval.total_seconds()
    return abs(age) > LAST_SEEN_STALE_INTERVALS * interval


def touch(node_ids: Collection[str]) -> None:
    Node.objects.filter(node_id__in=node_ids).update(last_seen=clock.utcnow())
