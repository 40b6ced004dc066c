"""Fetching changes of a writer that is gone, or that leaves, from members that have them.

Each writer sends its own changes. When its node is dead or has lost its disk, a change that it gave
to some members would never reach the others. So when a member has applied more of a writer than
this node, for longer than a lane would take, this node asks it for what is left of the writer's
changes in its index. Then everything that the member had applied counts as applied here too: what
is in no index any more was replaced by changes that arrive in the same ways. A node that joins does
the same at once with each further member.

A majority of fewer members is smaller, and a write that it must meet may be on one of them only,
because the others that confirmed it are gone. So the members that stay count alone only when a
majority of them has applied all that any of them had when the change was known. A node that leaves
waits for that.
"""

import contextlib
import json
import logging
import threading
from collections.abc import Mapping
from dataclasses import dataclass, field

from django.conf import settings

from cluster import selectors as cluster_selectors
from cluster import transport
from cluster.core.electorate import Electorate, majority
from cluster.core.node import Liveness, NodeInfo
from cluster.services import LeaveProgress
from replication.log import backfill, progress
from replication.log import transport as replication_transport
from replication.log.core.envelope import decode_batch
from replication.log.errors import ControlError
from replication.log.selectors import frontiers
from replication.models import AppliedActor
from replication.repair import index_repair
from replication.repair.core.missing_changes import have_applied, highest_applied
from rs3gw.common import clock, identity, ids

logger = logging.getLogger(__name__)
WRITTEN_PATH = "/_cluster/written"
CONTROL_PATH = "/_cluster/registers"
PAGE_TIMEOUT_SECONDS = 30.0
Frontiers = Mapping[int, int]
LEAVE_SECONDS_MAX = 600.0
LOOK_SECONDS = 1.0


@dataclass(slots=True)
class GapWatch:
    """Since when this node lacks changes of a writer that a member has."""

    _since: dict[int, float] = field(default_factory=dict)
    _lock: threading.Lock = field(default_factory=threading.Lock)

    def overdue(
        self,
        own: Mapping[int, int],
        known: Mapping[str, Mapping[int, int]],
        *,
        now: float,
        grace_seconds: float,
    ) -> list[tuple[int, str]]:
        """Return (writer, member that has most of it) for each gap that is older than its grace.

        Args:
            own: The last change of each writer that was applied here.
            known: The same of each member that answers.
            now: Monotonic seconds.
            grace_seconds: How long a lane may take.
        """
        best: dict[int, tuple[int, str]] = {}
        for node_id, applied in known.items():
            for actor, seq in applied.items():
                if seq > own.get(actor, 0):
                    best[actor] = max(best.get(actor, (0, "")), (seq, node_id))
        with self._lock:
            self._since = {actor: min(self._since.get(actor, now), now) for actor in best}
            return sorted(
                (actor, best[actor][1])
                for actor, since in self._since.items()
                if now - since >= grace_seconds
            )

    def progressed(self, actor: int) -> None:
        """Start the grace of a writer anew."""
        with self._lock:
            self._since.pop(actor, None)


watch = GapWatch()


def close_gaps() -> int:
    """Fetch changes of writers that do not send them themselves; return how many entries came."""
    peers = [node for node in cluster_selectors.peers() if node.liveness == Liveness.ALIVE]
    known: dict[str, Mapping[int, int]] = {}
    for node in peers:
        try:
            known[node.node_id] = replication_transport.read_frontiers(transport.client(node))
        except transport.PeerError as error:
            logger.info("%s did not report which changes it has applied: %s", node.node_id, error)
    look(known)
    overdue = watch.overdue(
        frontiers(), known, now=clock.monotonic(), grace_seconds=settings.RS3GW_GAP_GRACE_SECONDS
    )
    by_id = {node.node_id: node for node in peers}
    count = 0
    for actor, node_id in overdue:
        if not _brings_it(actor, peers, known):
            _join_control(by_id[node_id])
            count += _pull(actor, by_id[node_id], known[node_id][actor])
            watch.progressed(actor)
    return count


def take_over(node: NodeInfo) -> int:
    """Take over what a member has applied and this node has not; return how many entries came.

    Changes that it applied out of order count too: their writer may have been told of them.

    Raises:
        PeerError: The member stopped answering; asking again is safe.
    """
    client = transport.client(node)
    highest = replication_transport.read_frontiers(client, is_highest=True)
    known = replication_transport.read_frontiers(client)
    _join_control(node)
    own = frontiers()
    lacking = sorted(actor for actor, seq in highest.items() if seq > own.get(actor, 0))
    return sum(_pull(actor, node, known.get(actor, 0)) for actor in lacking)


def _brings_it(actor: int, peers: list[NodeInfo], known: Mapping[str, Mapping[int, int]]) -> bool:
    """Return whether the writer's own node is there to send its changes."""
    return any(
        node.node_id in known and node.is_routable and ids.is_actor_of(actor, node.actor)
        for node in peers
    )


def _join_control(node: NodeInfo) -> None:
    client = transport.client(node)
    response = client.request("GET", CONTROL_PATH, timeout_seconds=PAGE_TIMEOUT_SECONDS)
    backfill.join_control(json.loads(response.body))


def _pull(actor: int, node: NodeInfo, frontier: int) -> int:
    """Merge what a member has of a writer's changes: all up to `frontier`, and maybe later ones."""
    client = transport.client(node)
    after_seq = frontiers().get(actor, 0)
    after, count = 0, 0
    while True:
        path = f"{WRITTEN_PATH}?actor={actor}&after_seq={after_seq}&after={after}"
        response = client.request("GET", path, timeout_seconds=PAGE_TIMEOUT_SECONDS)
        batch = decode_batch(response.body)
        if not batch.through:
            break
        index_repair.join(batch)
        after, count = batch.through[0], count + len(batch.events)
    backfill.take_frontiers({str(actor): frontier})
    logger.info(
        "fetched %d changes of writer %d from %s, up to %d", count, actor, node.node_id, frontier
    )
    return count


class _Watch:
    """What the members that stay had applied when enough of them knew of a change of members."""

    def __init__(self) -> None:
        self.lock = threading.Lock()
        self.wanted: Electorate | None = None
        self.marked: Electorate | None = None
        self.done: Electorate | None = None
        self.mark: Frontiers = {}


_watch = _Watch()


def is_handed_over(electorate: Electorate) -> bool:
    """Return whether a majority of those that stay has what was confirmed with those that are gone.

    The answer is that of the last `look`, which looks for it from now on.
    """
    with _watch.lock:
        _watch.wanted = electorate
        return _watch.done == electorate


def look(known: Mapping[str, Frontiers]) -> None:
    """Note how far this node and the members that answered are, if `is_handed_over` was asked."""
    with _watch.lock:
        wanted = _watch.wanted
        if wanted is None or _watch.done == wanted:
            return
        remote = _remote_writers()
        everyone = {**known, identity.load().node_id: frontiers()}
        told = {name: _without(found, remote) for name, found in everyone.items()}
        if _watch.marked != wanted:
            before = wanted.settled or wanted.current
            needed = min(len(wanted.current), len(before) - majority(len(before)) + 1)
            if len(before.intersection(told)) < needed:
                return
            _watch.marked, _watch.mark = wanted, highest_applied(told.values())
        if len(wanted.current & have_applied(_watch.mark, told)) >= majority(len(wanted.current)):
            _watch.done = wanted


def hand_over(progress: LeaveProgress) -> None:
    """Wait until a majority of the others has all that this node has applied, before it leaves.

    Raises:
        ControlError: They do not get it; the node stays.
        LeaveCancelled: The leave was called off.
    """
    mark = _without(frontiers(), _remote_writers())
    deadline = clock.monotonic() + LEAVE_SECONDS_MAX
    while True:
        peers = cluster_selectors.registered_peers()
        needed = majority(len(peers)) if peers else 0
        done = len(have_applied(mark, {peer.node_id: _frontiers_of(peer) for peer in peers}))
        progress.report("waiting until the others have all changes", min(done, needed), needed)
        if done >= needed:
            return
        if clock.monotonic() > deadline:
            raise ControlError(
                "Less than half of the other nodes have all changes that this one has; it stays "
                "until they do."
            )
        clock.sleep(LOOK_SECONDS)


def _frontiers_of(node: NodeInfo) -> Frontiers:
    """Return how far a member is; for one that does not answer, how far it said to be."""
    if node.is_routable:
        with contextlib.suppress(transport.PeerError):
            return replication_transport.read_frontiers(transport.client(node))
    told = progress.last_reported(node.node_id, node.actor)
    return {int(actor): seq for actor, seq in told.items()}


def _remote_writers() -> set[int]:
    """Return the writers of other regions: each member is sent other changes of theirs."""
    return set(AppliedActor.objects.filter(is_remote=True).values_list("actor", flat=True))


def _without(found: Frontiers, writers: set[int]) -> Frontiers:
    return {actor: seq for actor, seq in found.items() if actor not in writers}
