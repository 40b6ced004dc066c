"""Marks a peer as up on contact, unless it is flapping."""

from collections.abc import Collection

from cluster import conf
from cluster.core.node import Lifecycle, Liveness
from cluster.models import Node
from cluster.services import member_table
from rs3gw.common import clock

LAST_SEEN_STALE_INTERVALS = 1.5


def record_contact(node_id: str, incarnation: int, row: Node | None) -> None:
    """Store that a peer has sent or answered a message.

    A peer with an older incarnation than the known one has lost its disk or was restored from a
    copy. Gossip corrects it, and it counts as up when it has caught up.
    """
    if row is None or row.state == Lifecycle.LEFT or incarnation < row.incarnation:
        return
    if row.liveness != Liveness.ALIVE:
        _mark_as_up(node_id)
        return
    now, interval = clock.utcnow(), conf.cluster_config().heartbeat_interval
    # Usually the worker's own heartbeats keep this fresh and nothing is written here.
    if abs(now - row.last_seen) > LAST_SEEN_STALE_INTERVALS * interval:
        update_last_seen([node_id])
        row.last_seen = now


def _mark_as_up(node_id: str) -> None:
    """Mark a peer as alive; one with a flap penalty stays suspect."""
    for _ in range(member_table.ATTEMPTS_MAX):
        row = Node.objects.get(node_id=node_id)
        liveness, reason = Liveness.ALIVE, "is reachable again"
        if member_table.has_flap_penalty(row):
            liveness = Liveness.SUSPECT
            reason = f"answers again, but is unstable: not used until {row.held_until:%H:%M:%S}"
        if row.liveness == liveness:
            update_last_seen([node_id])
            return
        fields = {"liveness": liveness.value, "last_seen": clock.utcnow()}
        if member_table.update_row(row, fields, reason=reason):
            return


def update_last_seen(node_ids: Collection[str]) -> None:
    Node.objects.filter(node_id__in=node_ids).update(last_seen=clock.utcnow())
