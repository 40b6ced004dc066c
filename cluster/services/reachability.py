"""Connections between nodes: each node's view of its peers.

A view is stored when it changes, and sent by gossip. In a large region only problems are sent.
Round trips stay in memory.
"""

from collections.abc import Mapping, Sequence
from itertools import islice
from typing import Annotated

import msgspec
from django.db import transaction
from django.db.models import QuerySet

from cluster import selectors
from cluster.core.membership import TEXT_CHARS_MAX
from cluster.core.node import Liveness, NodeInfo
from cluster.models import Node, PeerView
from cluster.reports import Section
from rs3gw.common import clock, identity
from rs3gw.common.commit_detection import cached_while_quiet
from rs3gw.common.json_codec import Count
from rs3gw.common.prepared_query import prepared, prepared_for_arguments

VIEWS_SENT_MAX = 50
UNREACHABLE_AFTER_SECONDS = 45.0
RTT_MS_MAX = 1e6
# By peer: its liveness, whether the observer reaches it, the round trip, and since when in ms.
Views = dict[
    Annotated[str, msgspec.Meta(min_length=1, max_length=TEXT_CHARS_MAX)],
    tuple[Liveness, bool, Annotated[float, msgspec.Meta(ge=0, le=RTT_MS_MAX)], Count],
]
_own_view = cached_while_quiet(
    prepared(
        PeerView.objects.filter(observer__in=Node.objects.filter(is_self=True).values("node_id"))
    )
)
_working_links = cached_while_quiet(prepared(PeerView.objects.filter(reaches=True)))


def store_local_reachability(
    peers: Sequence[NodeInfo], round_trips_seconds: Mapping[str, float]
) -> None:
    """Store how this node sees its peers after a round of heartbeats.

    `round_trips_seconds` has the peers that responded, by address.
    """
    own_id, now = identity.load().node_id, clock.utcnow()
    stored = {row.node_id: row for row in _own_view() if row.observer == own_id}
    for peer in peers:
        old = stored.pop(peer.node_id, None)
        new = PeerView(
            observer=own_id,
            node_id=peer.node_id,
            liveness=peer.liveness.value,
            reaches=peer.address in round_trips_seconds,
            rtt_ms=round(round_trips_seconds.get(peer.address, 0.0) * 1000, 1),
            since=now,
            told_at=now,
        )
        if old is not None:
            new.pk = old.pk
            if (old.liveness, old.reaches) == (new.liveness, new.reaches):
                new.since = old.since
        if old is None or _has_changed(old, new):
            new.save()
        else:
            _remember_round_trip(old, new)
    if stored:
        delete_departed_views()


def unreachable_peers() -> list[str]:
    """Return the members that this node has not reached for a while, although others do."""
    own, before = _own_view(), clock.now() - UNREACHABLE_AFTER_SECONDS
    silent = {row.node_id for row in own if not row.reaches and row.since.timestamp() < before}
    if not silent:
        return []
    witnesses = {row.node_id for row in own if row.reaches}
    return sorted(silent & {row.node_id for row in _working_links() if row.observer in witnesses})


def _has_changed(old: PeerView, new: PeerView) -> bool:
    return (old.liveness, old.reaches, old.since) != (new.liveness, new.reaches, new.since)


def _remember_round_trip(old: PeerView, new: PeerView) -> None:
    selectors.ROUND_TRIPS.remember(old, told_at=new.told_at, rtt_ms=new.rtt_ms)


def _views_to_send() -> Views:
    rows = [selectors.ROUND_TRIPS.current(row, asks_others=False) for row in _own_view()]
    if len(rows) > VIEWS_SENT_MAX:
        rows = [row for row in rows if not row.reaches or row.liveness != Liveness.ALIVE]
    return {
        row.node_id: (Liveness(row.liveness), row.reaches, row.rtt_ms, clock.to_ms(row.since))
        for row in rows[:VIEWS_SENT_MAX]
    }


def _store_views(observer: str, sent: Views) -> None:
    # The last message of a node that has left would bring its view back.
    if selectors.member(observer) is None or observer == identity.load().node_id:
        return
    views = [
        PeerView(
            observer=observer,
            node_id=node_id[:63],
            liveness=liveness.value,
            reaches=reaches,
            rtt_ms=rtt_ms,
            since=clock.from_ms(since_ms),
            told_at=clock.utcnow(),
        )
        for node_id, (liveness, reaches, rtt_ms, since_ms) in islice(sent.items(), VIEWS_SENT_MAX)
    ]
    stored = _stored_views(observer)
    has_same_nodes = stored.keys() == {view.node_id for view in views}
    if has_same_nodes and not any(_has_changed(stored[view.node_id], view) for view in views):
        for view in views:
            _remember_round_trip(stored[view.node_id], view)
        return
    with transaction.atomic():
        PeerView.objects.filter(observer=observer).delete()
        # On PostgreSQL, another message of that node may be stored at the same time.
        PeerView.objects.bulk_create(views, ignore_conflicts=True)


@cached_while_quiet
def _stored_views(observer: str) -> dict[str, PeerView]:
    return {row.node_id: row for row in _views_of(observer)}


@prepared_for_arguments
def _views_of(observer: str) -> QuerySet[PeerView]:
    return PeerView.objects.filter(observer=observer)


SECTION = Section("views", Views, for_members=_views_to_send, on_arrival=_store_views)


def one_way_links(rows: Sequence[PeerView]) -> list[tuple[str, str]]:
    """Return the pairs (a, b) in which a reaches b, but b does not reach a."""
    reached = {(row.observer, row.node_id): row.reaches for row in rows}
    return sorted(
        (a, b)
        for (a, b), is_reached in reached.items()
        if is_reached and reached.get((b, a)) is False
    )


def reachability_matrix() -> tuple[list[str], list[PeerView]]:
    names = [node.node_id for node in selectors.members()]
    rows = PeerView.objects.filter(observer__in=names, node_id__in=names)
    return names, selectors.ROUND_TRIPS.all_current(rows)


def delete_departed_views() -> None:
    """Delete the views of nodes that have left, and what others saw of them."""
    names = [node.node_id for node in selectors.members()]
    PeerView.objects.exclude(observer__in=names, node_id__in=names).delete()
