"""Records each contact with a peer, and marks it as up unless it is flapping."""

from cluster import conf, selectors
from cluster.core.node import Lifecycle, Liveness
from cluster.models import Node
from cluster.services import member_table
from rs3gw.common import clock

STORED_AGE_INTERVALS_MAX = 0.5


def record_contact(node_id: str, incarnation: int, row: Node | None) -> None:
    """Record that a peer has sent or answered a message.

    A peer with an older incarnation than the known one has lost its disk or was restored from a
    copy. Gossip corrects it, and it counts as up when it has caught up.
    """
    if row is None or row.state == Lifecycle.LEFT or incarnation < row.incarnation:
        return
    if row.liveness != Liveness.ALIVE:
        _mark_as_up(node_id)
        return
    now, interval = clock.utcnow(), conf.cluster_config().heartbeat_interval
    # The downtime of a member that does not work counts from the stored time.
    is_working = row.is_member and selectors.node_info_from_row(row).is_routable
    if is_working or abs(now - row.last_seen) <= STORED_AGE_INTERVALS_MAX * interval:
        selectors.LAST_SEEN.remember(row, last_seen=now)
    else:
        _store_last_seen(node_id)


def _mark_as_up(node_id: str) -> None:
    """Mark a peer as alive; one with a flap penalty stays suspect."""
    for _ in range(member_table.ATTEMPTS_MAX):
        row = Node.objects.get(node_id=node_id)
        liveness, reason = Liveness.ALIVE, "is reachable again"
        if member_table.has_flap_penalty(row):
            liveness = Liveness.SUSPECT
            reason = f"answers again, but is unstable: not used until {row.held_until:%H:%M:%S}"
        if row.liveness == liveness:
            _store_last_seen(node_id)
            return
        fields = {"liveness": liveness.value, "last_seen": clock.utcnow()}
        if member_table.update_row(row, fields, reason=reason):
            return


def _store_last_seen(node_id: str) -> None:
    Node.objects.filter(node_id=node_id).update(last_seen=clock.utcnow())
    selectors.invalidate_cache()
