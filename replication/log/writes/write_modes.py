"""Sends a committed change to the region's other nodes, and waits as the write mode requires.

The write mode says how many members (nodes of this region) must have a change before the client is
answered: only this node (`async`), a majority (`quorum`) or all (`sync`). `preflight` refuses a
write that cannot reach that number. After the commit, `replicate_and_wait` pushes the change's
event directly to the members. Whatever the push does not deliver is sent later by a lane, the
background queue from this node's log to one destination.
"""

from collections.abc import Callable
from dataclasses import dataclass, replace
from datetime import timedelta

from django.conf import settings

from cluster import selectors as cluster_selectors
from cluster.conf import default_write_mode
from cluster.core.config import ClusterConfig, ReplicationMode
from replication.core.events import ReplicationEvent
from replication.log import event_log
from replication.log.core.consistency_and_quorum_sizes import AckTracker, acks_needed
from replication.log.core.durability import Layout, copy_rule
from replication.log.entry_conversion import bodies_for_members
from replication.log.errors import ControlError, OrderUnknown, WriteIndeterminate, WriteRefused
from replication.log.sending import link_breakers
from replication.log.sending.worker_wakeup import notifier
from replication.log.status.selectors import replication_stats
from replication.log.visibility import change_notes
from replication.log.writes.quorum_writes import PendingWrite, pusher
from rs3gw.bodies import body_holders
from rs3gw.bodies.body_reads import is_inline
from rs3gw.bodies.placing import stored_bodies
from rs3gw.bodies.placing.planners import Need
from rs3gw.common import clock, identity
from rs3gw.common.logs import request_ids
from rs3gw.storage.errors import StorageError

# How many seconds `wait_for_members` waits in all for the members' confirmations.
MEMBERS_WAIT_SECONDS = 3.0
# The type of `is_in_order` in `replicate_and_wait`.
OrderCheck = Callable[[ReplicationEvent], bool]


@dataclass(frozen=True, slots=True)
class EngineStats:
    """The result of `ReplicationEngine.get_stats`.

    Attributes:
        events_replicated: Events that other nodes have confirmed since this node was created.
        events_pending: Events that some destination has not confirmed yet.
        avg_replication_lag: Mean age of the oldest unconfirmed event of each lane.
    """

    events_replicated: int
    events_pending: int
    avg_replication_lag: timedelta


def current_layout() -> Layout:
    """Return the number of members, the placement map and the number of copies of the region."""
    return Layout(
        members=cluster_selectors.quorum_size(),
        plan=body_holders.current_plan(),
        replication_factor=body_holders.replication_factor(),
    )


def needed_acks(mode: ReplicationMode) -> int:
    """Return how many members must have an entry, this node included."""
    return acks_needed(mode, cluster_selectors.quorum_size())


def need_of(mode: ReplicationMode) -> Need:
    """Return on how many nodes, and on which, a write in this mode must store an object's bytes."""
    return Need(
        rule=copy_rule(mode, current_layout()),
        reachable=reachable_member_ids(),
        is_synchronous=mode != ReplicationMode.ASYNCHRONOUS,
    )


def require_writable() -> None:
    """Refuse changes on a node that was removed or has just started.

    Raises:
        WriteRefused: The message says what to do.
    """
    reason = cluster_selectors.write_refusal_reason()
    if reason:
        raise WriteRefused(reason)


def require_not_closed_by_leave() -> None:
    """Raise `WriteRefused` if this node has stopped taking writes because it is leaving.

    Call this just before a commit, because the node may have left while the request's body arrived.
    """
    if cluster_selectors.snapshot().is_closed_by_leave:
        require_writable()


def reachable_member_ids() -> set[str]:
    """Return the members that can be written to now, this node included."""
    own = identity.load().node_id
    return {
        node.node_id
        for node in cluster_selectors.routable()
        if node.node_id == own or not link_breakers.should_skip_member(node.node_id)
    }


def preflight(mode: ReplicationMode | None = None) -> None:
    """Refuse a write that cannot be completed now, before its body is read.

    Args:
        mode: The write mode; None for the cluster's default.

    Raises:
        WriteRefused: Too few members can be reached, or this node does not take writes now.
    """
    now = cluster_selectors.snapshot()
    if reason := now.closed_because:
        raise WriteRefused(reason)
    if now.is_copying:
        raise WriteRefused(
            "This node is joining and is still copying data from the others. "
            f"{now.own.waits_because}",
            "Retry on another node.",
        )
    mode = mode or default_write_mode()
    if mode == ReplicationMode.ASYNCHRONOUS:
        return
    routable = reachable_member_ids()
    if len(routable) < needed_acks(mode):
        raise WriteRefused(
            f"This write needs {needed_acks(mode)} nodes of the region, but only {len(routable)} "
            "can be reached.",
            "Retry when the others are back.",
        )
    if not cluster_selectors.electorate().is_reached(routable):
        raise WriteRefused(
            "A node has just joined or left, and this write still needs a majority of the former "
            "nodes too.",
            "Retry in a few seconds, and start the nodes that are down.",
        )


def replicate_and_wait(  # noqa: PLR0913  (options)
    event: ReplicationEvent,
    *,
    shard: int,
    inline: bytes | None = None,
    mode: ReplicationMode | None = None,
    is_in_order: OrderCheck | None = None,
    pushed: PendingWrite | None = None,
    is_placed: bool = False,
) -> None:
    """Replicate a committed event, and return when its write mode is satisfied.

    Args:
        event: The event as it is stored in this node's log.
        shard: The shard of the log that has the event, whose lanes are woken.
        inline: The object's bytes if they are small, and the caller has them in memory.
        mode: The write mode; None for the cluster's default.
        is_in_order: Is called if a member has confirmed the change but may serve a rival change of
            the key. It returns True if the rival cannot have been acknowledged before this change
            began. Pass None if the order is certain, or does not matter.
        pushed: The result of `start_replication`, if the caller has sent several events first.
        is_placed: Whether the object's files are already stored as the write mode requires.

    Raises:
        WriteIndeterminate: Too few members confirmed in time. The change stays, and the lanes
            deliver it later.
        OrderUnknown: An earlier change may be served instead of this change.
    """
    mode = mode or default_write_mode()
    request_ids.record_write(event.actor, event.seq)
    waits = mode != ReplicationMode.ASYNCHRONOUS
    if not waits or not cluster_selectors.registered_peers():
        notifier.notify(shard)
        change_notes.add(event)
        if waits and (needed := needed_acks(mode)) > 1:
            raise WriteIndeterminate(version_id=event.version_id, acked=1, needed=needed)
        return
    if not is_placed:
        _make_bodies_safe(event, shard, mode)
    write = pushed or start_replication(event, mode, inline=inline)
    change_notes.add(event, write.confirmed_by)
    deadline = write.sent_at + settings.RS3GW_WRITE_TIMEOUT_SECONDS
    outcome = write.wait(max(0.0, deadline - clock.monotonic()))
    # Lanes to members have something to do only if a push has failed just now. A member whose link
    # is open gets everything once it is back; until then, draining its lane would only take disk
    # time from writers.
    lagging = any(not link_breakers.is_breaker_open(node_id) for node_id in write.failed_members)
    notifier.notify(shard, regions_only=not lagging)
    if outcome != "reached":
        acked, needed = write.shortfall()
        raise WriteIndeterminate(version_id=event.version_id, acked=acked, needed=needed)
    if write.is_contested and is_in_order is not None and not is_in_order(event):
        raise OrderUnknown(version_id=event.version_id, acked=len(write.confirmed_by))


def _make_bodies_safe(event: ReplicationEvent, shard: int, mode: ReplicationMode) -> None:
    """Store further copies of an event's large bodies until they satisfy the write mode.

    This is needed because an object may share its bytes with an older object, which was stored
    under a weaker write mode.

    Raises:
        WriteIndeterminate: The copies could not be stored.
    """
    large = {name: size for name, size in bodies_for_members(event) if not is_inline(size)}
    if not large:
        return
    need = replace(need_of(mode), is_accepted=True)
    try:
        stored_bodies.make_safe(list(large.items()), need)
    except StorageError as error:
        notifier.notify(shard)
        change_notes.add(event)
        needed = max(2, need.rule.copies)
        raise WriteIndeterminate(version_id=event.version_id, acked=1, needed=needed) from error


def start_replication(
    event: ReplicationEvent, mode: ReplicationMode, *, inline: bytes | None = None
) -> PendingWrite:
    """Send a committed event to the members without waiting; `replicate_and_wait` waits."""
    own = identity.load().node_id
    peers = [node.node_id for node in cluster_selectors.registered_peers()]
    trackers = [AckTracker(needed=needed_acks(mode), members=[own, *peers])]
    write = PendingWrite(
        event,
        inline,
        trackers,
        sent_at=clock.monotonic(),
        counts_majorities=mode == ReplicationMode.QUORUM,
    )
    write.confirm(own)
    write.require_majorities([members for members, _ in cluster_selectors.electorate().sets()[1:]])
    pusher.push(write, peers)
    return write


def wait_for_members(event: ReplicationEvent) -> bool:
    """Push a committed event to all members that are up, and wait briefly for each of them.

    The result is True if at least one member has confirmed the event. A member that does not
    confirm it gets it later from its lane.
    """
    writes = []
    for node in cluster_selectors.routable():
        if not node.is_self:
            writes.append(PendingWrite(event, None, [AckTracker(needed=1, members=[node.node_id])]))
            pusher.push(writes[-1], [node.node_id])
    deadline = clock.monotonic() + MEMBERS_WAIT_SECONDS
    return "reached" in [write.wait(max(0.0, deadline - clock.monotonic())) for write in writes]


class ReplicationEngine:
    """The public Python interface for replicating a stored change; see `replication/README.md`."""

    def __init__(self, config: ClusterConfig) -> None:
        self.config = config

    def replicate(self, event: ReplicationEvent) -> ReplicationEvent:
        """Replicate a stored change to the members, and wait as the write mode requires.

        Args:
            event: Kind, bucket and key of the change and, for an object, its entity tag.

        Returns:
            The event as it is stored in the log.

        Raises:
            ControlError: The log has no such change.
            WriteRefused: Too few members can be reached; nothing was sent.
            WriteIndeterminate: Too few members confirmed the change in time.
        """
        stored = event_log.find(event)
        if stored is None:
            raise ControlError(
                f"No stored change matches {event.kind} {event.bucket}/{event.key}. Make the "
                "change through replication.log.writes.object_writes; the engine replicates "
                "what is stored."
            )
        preflight(self.config.replication_mode)
        replicate_and_wait(stored.event, shard=stored.shard, mode=self.config.replication_mode)
        return stored.event

    def get_stats(self) -> EngineStats:
        """Return the counts of replicated and pending events of this node, and the mean lag."""
        stats = replication_stats()
        return EngineStats(
            events_replicated=stats.events_replicated,
            events_pending=stats.events_pending,
            avg_replication_lag=timedelta(seconds=stats.lag.average_seconds),
        )
