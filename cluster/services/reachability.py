"""Records which nodes of the region can reach which, to diagnose partial network failures.

A view is what one node, the observer, knows about one other node, its peer: whether the peer counts
as alive, whether the last heartbeat to it was answered, and the round-trip time. A node stores its
own views in `PeerView` rows when they change, and sends them to the others by gossip. In a large
region only the views with problems are sent. Round-trip times, and the views of the other nodes,
stay in memory, so that an idle node writes nothing.
"""

from collections.abc import Mapping, Sequence
from datetime import timedelta
from typing import Annotated

import msgspec

from cluster import conf, selectors
from cluster.core.node import Liveness, NodeInfo
from cluster.models import Node, PeerView
from cluster.reports import Section
from rs3gw.common import clock, identity
from rs3gw.common.commit_detection import cached_while_quiet
from rs3gw.common.json_codec import Amount
from rs3gw.common.prepared_query import prepared

# The most views in one report. A node with more peers reports only those with a problem.
VIEWS_SENT_MAX = 50
# For how many seconds a peer must have been silent before `unreachable_peers` lists it.
UNREACHABLE_AFTER_SECONDS = 45.0
# A Unix time in milliseconds. The bound is the year 2248, which a `datetime` can still hold.
_Milliseconds = Annotated[int, msgspec.Meta(ge=0, lt=2**43)]
# A node's views as gossip carries them, by the peer's ID: the peer's liveness, whether the observer
# reaches it, the round-trip time in milliseconds, and since when this state has lasted.
Views = dict[str, tuple[Liveness, bool, Amount, _Milliseconds]]
_own_view = cached_while_quiet(
    prepared(
        PeerView.objects.filter(observer__in=Node.objects.filter(is_self=True).values("node_id"))
    )
)


def store_local_reachability(
    peers: Sequence[NodeInfo], round_trips_seconds: Mapping[str, float]
) -> None:
    """Store this node's views of its peers after a round of heartbeats.

    Args:
        round_trips_seconds: The round-trip time of each peer that has responded, by its address.
    """
    own_id, now = identity.load().node_id, clock.utcnow()
    stored = {row.node_id: row for row in _own_view() if row.observer == own_id}
    for peer in peers:
        old = stored.pop(peer.node_id, None)
        new = PeerView(
            pk=old.pk if old else None,
            observer=own_id,
            node_id=peer.node_id,
            liveness=peer.liveness.value,
            reaches=peer.address in round_trips_seconds,
            rtt_ms=round(round_trips_seconds.get(peer.address, 0.0) * 1000, 1),
            since=now,
            told_at=now,
        )
        if old is None or (old.liveness, old.reaches) != (new.liveness, new.reaches):
            new.save()
        else:
            selectors.ROUND_TRIPS.remember(old, told_at=now, rtt_ms=new.rtt_ms)
    if stored:
        delete_departed_views()


def unreachable_peers() -> list[str]:
    """Return the members that this node has not reached for a while, although others do."""
    own, before = _own_view(), clock.now() - UNREACHABLE_AFTER_SECONDS
    silent = {row.node_id for row in own if not row.reaches and row.since.timestamp() < before}
    if not silent:
        return []
    witnesses = {row.node_id for row in own if row.reaches}
    reached = {row.node_id for name in witnesses for row in _reported_views(name) if row.reaches}
    return sorted(silent & reached)


def has_missed_heartbeat(node_id: str) -> bool:
    """Return whether a member has not answered this node's last heartbeat."""
    return any(row.node_id == node_id and not row.reaches for row in _own_view())


def unanswering_peers() -> set[str]:
    """Return the members that have missed this node's last two heartbeats.

    They may count as alive all the same, because their own heartbeats still arrive.
    """
    config, now = conf.cluster_config(), clock.utcnow()
    missed = (selectors.ROUND_TRIPS.current(row) for row in _own_view() if not row.reaches)
    return {
        row.node_id
        for row in missed
        # A worker that has stopped does not update its views.
        if row.told_at > row.since and now - row.told_at < config.heartbeat_timeout
    }


def _views_to_send() -> Views:
    """Return this node's views in the form in which gossip carries them."""
    rows = [selectors.ROUND_TRIPS.current(row, asks_others=False) for row in _own_view()]
    if len(rows) > VIEWS_SENT_MAX:
        rows = [row for row in rows if not row.reaches or row.liveness != Liveness.ALIVE]
    return {
        row.node_id: (Liveness(row.liveness), row.reaches, row.rtt_ms, clock.to_ms(row.since))
        for row in rows[:VIEWS_SENT_MAX]
    }


SECTION: Section[Views] = Section("views", Views, for_members=_views_to_send, is_kept=True)


def _reported_views(observer: str) -> list[PeerView]:
    """Return the views that another node has reported, as unsaved rows; [] without a report."""
    last = SECTION.received(observer)
    return [
        PeerView(
            observer=observer,
            node_id=node_id,
            liveness=liveness.value,
            reaches=reaches,
            rtt_ms=rtt_ms,
            since=clock.from_ms(since_ms),
            told_at=clock.utcnow() - timedelta(seconds=last.age_seconds),
        )
        for node_id, (liveness, reaches, rtt_ms, since_ms) in (last.value or {}).items()
    ]


def one_way_links(rows: Sequence[PeerView]) -> list[tuple[str, str]]:
    """Return the pairs (a, b) in which a reaches b, but b does not reach a."""
    reached = {(row.observer, row.node_id): row.reaches for row in rows}
    return sorted(
        (a, b)
        for (a, b), is_reached in reached.items()
        if is_reached and reached.get((b, a)) is False
    )


def reachability_matrix() -> tuple[list[str], list[PeerView]]:
    """Return the names of all nodes, and all known views among them, sorted by observer."""
    names = [node.node_id for node in selectors.members()]
    reported = (row for node in selectors.peers() for row in _reported_views(node.node_id))
    rows = (row for row in (*selectors.peer_views(), *reported) if row.node_id in names)
    return names, sorted(rows, key=lambda row: (row.observer, row.node_id))


def delete_departed_views() -> None:
    """Delete all stored views except this node's own views of the current members."""
    names = [node.node_id for node in selectors.members()]
    PeerView.objects.exclude(observer=identity.load().node_id, node_id__in=names).delete()
