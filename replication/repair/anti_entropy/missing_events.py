"""Fetches the changes of a lost or leaving writer from the members that have them.

Each writer sends its own changes. If its node dies, a change that reached only some members would
never reach the rest. So when a member stays ahead of this node for longer than a lane would need,
this node fetches that writer's entries from the member's index. It then counts everything that the
member had applied as applied: changes that are no longer in the index were superseded by others,
which arrive the same way. A joining node does this at once with each further member.

When members leave, a confirmed write may remain on a single node, which the new, smaller majority
could miss. So the remaining members form majorities on their own only after most of them have
applied everything that any of them had when the membership changed. A leaving node waits for that.
"""

import contextlib
import logging
import threading
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field

from django.conf import settings

from cluster import selectors as cluster_selectors
from cluster import transport
from cluster.core.node import Liveness, NodeInfo
from cluster.core.voting_sets import Electorate, majority
from cluster.rpc import call
from cluster.services import LeaveProgress
from replication.log.core.batch_encoding import decode_batch
from replication.log.errors import ControlError
from replication.log.member_endpoints import (
    ENTRIES_BY_WRITER,
    READ_REGISTERS,
    RegisterQuery,
    WriterQuery,
)
from replication.log.receiving import copy_on_join
from replication.log.sending import event_transport
from replication.log.status import member_progress
from replication.log.status.selectors import frontiers
from replication.models import AppliedActor
from replication.repair import index_repair
from replication.repair.core.missing_changes import highest_applied, members_caught_up
from rs3gw.common import clock, identity, ids, process_state

logger = logging.getLogger(__name__)

Frontiers = Mapping[int, int]
LEAVE_SECONDS_MAX = 600.0
POLL_SECONDS = 1.0


@dataclass(slots=True)
class GapTracker:
    """Tracks since when this node lacks changes of a writer that a member has.

    Attributes:
        has_all_answers: Whether every member that is up answered the last time it was asked.
    """

    has_all_answers: bool = True
    _since: dict[int, float] = field(default_factory=dict)
    _lock: threading.Lock = field(default_factory=threading.Lock)

    def clear(self) -> None:
        self.has_all_answers = True
        self._since.clear()

    def overdue(
        self,
        own: Mapping[int, int],
        known: Mapping[str, Mapping[int, int]],
        *,
        now: float,
        grace_seconds: float,
    ) -> list[tuple[int, str]]:
        """Return (writer, member that has most of it) for each gap older than `grace_seconds`.

        `own` are this node's frontiers, `known` those of each member that responds. `now` is
        monotonic.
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

    def may_have_gaps(self) -> bool:
        return bool(self._since) or not self.has_all_answers

    def reset_grace_period(self, actor: int) -> None:
        """Restart a writer's grace period."""
        with self._lock:
            self._since.pop(actor, None)


gap_tracker = process_state.resettable(GapTracker())


def close_gaps() -> int:
    """Fetch changes of writers that do not send them themselves; return how many entries came."""
    peers = [node for node in cluster_selectors.peers() if node.liveness == Liveness.ALIVE]
    known: dict[str, Mapping[int, int]] = {}
    for node in peers:
        try:
            known[node.node_id] = event_transport.read_frontiers(node)
        except transport.PeerError as error:
            logger.info("%s did not report which changes it has applied: %s", node.node_id, error)
    gap_tracker.has_all_answers = len(known) == len(peers)
    _update_handover_state(known)
    overdue = gap_tracker.overdue(
        frontiers(), known, now=clock.monotonic(), grace_seconds=settings.RS3GW_GAP_GRACE_SECONDS
    )
    by_id = {node.node_id: node for node in peers}
    count = 0
    for actor, node_id in overdue:
        if not _is_writer_up(actor, peers, known):
            _merge_registers_from(by_id[node_id])
            count += _pull_writer_entries(actor, by_id[node_id], known[node_id][actor])
            gap_tracker.reset_grace_period(actor)
    return count


def may_have_gaps() -> bool:
    """Return whether `close_gaps` has to go on asking, even if nothing is committed.

    Otherwise a member that gets ahead reports that by gossip, and the report is stored.
    """
    snapshot = cluster_selectors.snapshot()
    is_changing = snapshot.electorate.settled != snapshot.electorate.current
    are_all_up = all(node.liveness == Liveness.ALIVE for node in snapshot.peers)
    return bool(snapshot.peers) and (is_changing or not are_all_up or gap_tracker.may_have_gaps())


def fetch_missing(node: NodeInfo) -> int:
    """Fetch the changes that a member has applied and this node lacks; return the entry count.

    This includes changes applied out of order: the member may have confirmed them to their writer.

    Raises:
        PeerError: The member stopped responding; asking again is safe.
    """
    highest = event_transport.read_frontiers(node, is_highest=True)
    known = event_transport.read_frontiers(node)
    _merge_registers_from(node)
    own = frontiers()
    lacking = sorted(actor for actor, seq in highest.items() if seq > own.get(actor, 0))
    return sum(_pull_writer_entries(actor, node, known.get(actor, 0)) for actor in lacking)


def catch_up_with_members(seconds_max: float, pause: Callable[[float], None]) -> list[str]:
    """Get all that the members have applied by now; return those that do not answer.

    It first waits for the lanes, which bring the bodies too.
    """
    peers, remote, marks = cluster_selectors.registered_peers(), _remote_writers(), {}
    for node in (node for node in peers if node.is_routable):
        with contextlib.suppress(transport.PeerError):
            applied = event_transport.read_frontiers(node, is_highest=True)
            marks[node.node_id] = _without_writers(applied, remote)

    def members_ahead() -> list[NodeInfo]:
        own = frontiers()
        return [
            node
            for node in peers
            if any(seq > own.get(actor, 0) for actor, seq in marks.get(node.node_id, {}).items())
        ]

    deadline = clock.monotonic() + seconds_max
    while members_ahead() and clock.monotonic() < deadline:
        pause(POLL_SECONDS / 5)
    for node in members_ahead():
        try:
            fetch_missing(node)
        except transport.PeerError:
            del marks[node.node_id]
    return [node.node_id for node in peers if node.node_id not in marks]


def _is_writer_up(
    actor: int, peers: list[NodeInfo], known: Mapping[str, Mapping[int, int]]
) -> bool:
    """Return whether the writer's own node is up and can send its changes."""
    return any(
        node.node_id in known and node.is_routable and ids.is_shard_of_actor(actor, node.actor)
        for node in peers
    )


def _merge_registers_from(node: NodeInfo) -> None:
    snapshot = call(node, READ_REGISTERS, RegisterQuery())
    copy_on_join.merge_control_snapshot(snapshot)


def _pull_writer_entries(actor: int, node: NodeInfo, frontier: int) -> int:
    """Merge what a member has of a writer's changes: all up to `frontier`, and maybe later ones."""
    after_seq = frontiers().get(actor, 0)
    after, count = 0, 0
    while True:
        query = WriterQuery(actor=actor, after_seq=after_seq, after=after)
        batch = call(node, ENTRIES_BY_WRITER.parsed_by(decode_batch), query)
        if not batch.through:
            break
        index_repair.merge_with_repair(batch)
        after, count = batch.through[0], count + len(batch.events)
    copy_on_join.adopt_frontiers({str(actor): frontier})
    logger.info(
        "fetched %d changes of writer %d from %s, up to %d", count, actor, node.node_id, frontier
    )
    return count


@dataclass(slots=True)
class _HandoverState:
    """The state of a membership change.

    Attributes:
        wanted: The electorate that `is_handed_over` was last asked about.
        marked: The electorate for which `mark` was taken.
        mark: The members' highest frontiers when the change became known.
        done: The electorate of which a majority has reached `mark`.
    """

    lock: threading.Lock = field(default_factory=threading.Lock)
    wanted: Electorate | None = None
    marked: Electorate | None = None
    mark: Frontiers = field(default_factory=dict)
    done: Electorate | None = None


_hand_over = _HandoverState()


@process_state.on_reset
def _reset_handover_state() -> None:
    _hand_over.wanted = _hand_over.marked = _hand_over.done = None
    _hand_over.mark = {}


def is_handed_over(electorate: Electorate) -> bool:
    """Return whether most remaining members have all writes that departed members confirmed.

    The response comes from the last run of `close_gaps`, which starts checking after the first
    call. A node that is left alone has nobody to ask.
    """
    if not cluster_selectors.peers():
        return True
    with _hand_over.lock:
        _hand_over.wanted = electorate
        return _hand_over.done == electorate


def _update_handover_state(known: Mapping[str, Frontiers]) -> None:
    """Note how far this node and the members that answered are, if `is_handed_over` was asked."""
    with _hand_over.lock:
        wanted = _hand_over.wanted
        if wanted is None or _hand_over.done == wanted:
            return
        remote = _remote_writers()
        everyone = {**known, identity.load().node_id: frontiers()}
        reported = {name: _without_writers(applied, remote) for name, applied in everyone.items()}
        if _hand_over.marked != wanted:
            before = wanted.settled or wanted.current
            needed = min(len(wanted.current), len(before) - majority(len(before)) + 1)
            if len(before.intersection(reported)) < needed:
                return
            _hand_over.marked, _hand_over.mark = wanted, highest_applied(reported.values())
        caught_up = wanted.current & members_caught_up(_hand_over.mark, reported)
        if len(caught_up) >= majority(len(wanted.current)):
            _hand_over.done = wanted


def wait_for_handover(progress: LeaveProgress) -> None:
    """Wait until a majority of the others has all that this node has applied, before it leaves.

    Raises:
        ControlError: They did not catch up in time; the node stays.
        LeaveCancelled: An operator cancelled the leave.
    """
    mark = _without_writers(frontiers(), _remote_writers())
    deadline = clock.monotonic() + LEAVE_SECONDS_MAX
    while True:
        peers = cluster_selectors.registered_peers()
        needed = majority(len(peers)) if peers else 0
        done = len(
            members_caught_up(mark, {peer.node_id: _member_frontiers(peer) for peer in peers})
        )
        progress.report("waiting until the other nodes have all changes", min(done, needed), needed)
        if done >= needed:
            return
        if clock.monotonic() > deadline:
            raise ControlError(
                "No majority of the other nodes has all of this node's changes, so it has not "
                "left. Run `rs3gw leave` again when they are up, or `rs3gw leave --cancel`."
            )
        clock.sleep(POLL_SECONDS)


def _member_frontiers(node: NodeInfo) -> Frontiers:
    """Return a member's frontiers; if it does not respond, the ones it last reported."""
    if node.is_routable:
        with contextlib.suppress(transport.PeerError):
            return event_transport.read_frontiers(node)
    reported = member_progress.last_reported_frontiers(node.node_id, node.actor)
    return {int(actor): seq for actor, seq in reported.items()}


def _remote_writers() -> set[int]:
    """Return the writers of other regions. Each member receives a different part of their log."""
    return set(AppliedActor.objects.filter(is_remote=True).values_list("actor", flat=True))


def _without_writers(applied: Frontiers, writers: set[int]) -> Frontiers:
    return {actor: seq for actor, seq in applied.items() if actor not in writers}
