"""Resolves the current route to each lane's destination."""

from collections.abc import Sequence
from functools import cache

from cluster import selectors as cluster_selectors
from cluster import transport as cluster_transport
from cluster.conf import default_write_mode
from cluster.core.config import ReplicationMode
from replication.log.event_log import LogEntry
from replication.log.senders import OutgoingEvent, Route
from replication.log.sending.event_transport import PeerSender, is_bucket_pushed
from replication.log.status import member_progress
from replication.models import DestinationKind, Lane
from rs3gw.common import clock, identity
from rs3gw.common.slots import Slot

# In quorum and sync mode the writer pushes its changes itself; the lane sends what is left.
PUSH_HEAD_START_SECONDS = 2.0
# The route to the region of this name; rules and pairings decide it.
region_route: Slot[[str], Route | None] = Slot()


def route_of(lane: Lane) -> Route | None:
    """Return how to send to a lane's destination, None if nothing can be sent there now."""
    if lane.destination_kind == DestinationKind.REGION:
        return region_route(lane.destination)
    node_id = lane.destination
    node = cluster_selectors.member(node_id)
    if node is None or member_progress.is_rejoining():
        return None

    def select(entry: LogEntry) -> OutgoingEvent | None:
        # Not by name: a node of another region, or of this one before a rebuild, may share it.
        is_its_own = entry.event.actor & ~member_progress.SHARD_MASK == node.actor
        return None if is_its_own else OutgoingEvent(entry)

    return Route(
        lambda: PeerSender(cluster_transport.client(node)),
        select,
        count_before_push=_count_before_push if member_head_start_seconds() else None,
    )


def member_head_start_seconds() -> float:
    return 0.0 if default_write_mode() == ReplicationMode.ASYNCHRONOUS else PUSH_HEAD_START_SECONDS


def _count_before_push(entries: Sequence[LogEntry]) -> int:
    """Return how many entries come before the first one that its writer may still be pushing.

    Changes of another region, of an `async` bucket and of registers wait for no quorum. They may
    be on one disk only until the lane sends them, so they get no head start.
    """
    own_actor, is_pushed = identity.load().actor, cache(is_bucket_pushed)
    young_after_ms = clock.now_ms() - PUSH_HEAD_START_SECONDS * 1000
    for count, entry in enumerate(entries):
        event = entry.event
        is_own = event.actor & ~member_progress.SHARD_MASK == own_actor
        is_young = event.created_at_ms > young_after_ms
        if is_own and is_young and event.bucket and is_pushed(event.bucket):
            return count
    return len(entries)
