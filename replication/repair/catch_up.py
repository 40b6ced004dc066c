"""Prevents stale reads after this node was down, and makes quorum listings complete.

After a start or a suspension, the node lacks the writes that it missed. Until it has caught up,
it reports that it is not ready, looks keys up on other nodes, and delays listings. A node that was
cut off does the same but stays ready: it may be the only one that clients can reach.

Each web process detects its own suspensions. After a start, all processes count as caught up once
the first one has.
"""

import hashlib
import json
import logging
import threading
from collections.abc import Collection, Mapping, Sequence
from typing import Any

from django.conf import settings

from cluster import selectors as cluster_selectors
from cluster.core.node import NodeInfo
from cluster.rpc import call, call_many
from cluster.rpc.calls import Peer
from replication.log.core.applied_sequences import AppliedRanges
from replication.log.errors import ReadRefused
from replication.log.member_endpoints import FRONTIER, FrontierQuery
from replication.log.status import selectors
from replication.log.writes import quorum_reads
from replication.repair.core.catch_up_state import (
    Applied,
    CatchUp,
    count_changes,
    missing_ranges,
    remaining_missing_ranges,
)
from rs3gw.common import clock, identity, shared_state
from rs3gw.common.background_tasks import run_records
from rs3gw.common.background_tasks.declarations import background_thread
from rs3gw.common.database import release_connections
from rs3gw.storage.models import Bucket

logger = logging.getLogger(__name__)
CHECK_SECONDS = 0.5
RECHECK_SECONDS = 0.05
# If a thread sleeps for longer than this, its process or machine was stopped meanwhile.
SUSPENSION_SECONDS = 2.0
REQUEST_TIMEOUT_SECONDS = 1.0
WAIT_SECONDS_MAX = 2.0
CHECKS = background_thread(
    "replication.threads.catch_up",
    "Check in each web process whether this node has missed changes.",
    hangs_after_seconds=60,
    runs_unconfirmed=True,
)
NOT_CAUGHT_UP = (
    "This node was down and is still catching up with the other nodes. Retry in a moment, or ask "
    "another node."
)


def _new_catch_up(now: float, *, is_serving: bool = False) -> CatchUp:
    return CatchUp(now, settings.RS3GW_CATCH_UP_WAIT_SECONDS, is_serving=is_serving)


class _CatchUpMonitor:
    """Tracks whether this process has to catch up; requests block here until it has."""

    def __init__(self) -> None:
        self._changed = threading.Condition()
        self._catch_up: CatchUp | None = None
        # The thread runs again by then, unless the process or the machine was stopped.
        self._due_at = float("inf")
        self._is_cut_off = False
        self._after_start: CatchUp | None = None
        self._is_node_current = shared_state.shared_integers()

    def start(self) -> None:
        """Start the watcher thread, assuming that this process has missed changes."""
        now = clock.monotonic()
        self._due_at = now + CHECK_SECONDS
        self._catch_up = self._after_start = _new_catch_up(now)
        threading.Thread(target=self._run, name="catch-up", daemon=True).start()

    def current(self) -> CatchUp | None:
        """Return the catch-up in progress; None if this node has caught up."""
        if clock.monotonic() - self._due_at > SUSPENSION_SECONDS:
            self._restart_after_suspension()
        if self._catch_up is not None and self._is_node_current[0]:
            with self._changed:
                if self._catch_up is self._after_start:
                    self._catch_up = None
                    self._changed.notify_all()
        return self._catch_up

    def wait(self, seconds: float) -> bool:
        """Wait until this node has caught up; return whether it has."""
        with self._changed:
            return self._changed.wait_for(lambda: self._catch_up is None, seconds)

    def _restart_after_suspension(self) -> None:
        with self._changed:
            now = clock.monotonic()
            # Another thread may have noticed it a moment ago.
            if now - self._due_at > SUSPENSION_SECONDS:
                # A web process that starts now must catch up too.
                self._is_node_current[0] = False
                self._catch_up, self._due_at = _new_catch_up(now), now + CHECK_SECONDS

    def _run(self) -> None:
        while True:
            try:
                run_records.run(CHECKS, self._check)
            except Exception:
                # If this thread ended, no request would be answered any more.
                logger.exception("cannot determine which changes this node is missing")
            finally:
                release_connections()
            seconds = CHECK_SECONDS if self._catch_up is None else RECHECK_SECONDS
            self._due_at = clock.monotonic() + seconds
            clock.sleep(seconds)

    def _check(self) -> None:
        self.current()
        known, now = self._catch_up, clock.monotonic()
        is_after_start = known is not None and known is self._after_start
        self._due_at = now + REQUEST_TIMEOUT_SECONDS
        if cluster_selectors.is_copying():
            # The node is still copying from a member; catching up begins afterwards.
            self._is_node_current[0] = False
            self._catch_up = self._after_start = _new_catch_up(now)
            return
        peers = cluster_selectors.registered_peers()
        was_cut_off, self._is_cut_off = (
            self._is_cut_off,
            not cluster_selectors.is_quorum_available(),
        )
        if known is None and was_cut_off:
            known = _new_catch_up(now, is_serving=True)
            if self._is_cut_off:
                # Ask those that were silent: a response shows earlier than a
                # heartbeat that they are back. One that is stopping answers too, but will be gone.
                peers = [n for n in peers if not n.is_routable and not n.is_stopping]
        if known is None:
            return
        _advance(known, peers)
        with self._changed:
            # A request may have noticed another pause meanwhile.
            if self._catch_up is None or self._catch_up is known:
                self._catch_up = None if known.is_over else known
                if known.is_over or not is_after_start:
                    self._is_node_current[0] = known.is_over
                self._changed.notify_all()


def _advance(known: CatchUp, peers: Sequence[NodeInfo]) -> None:
    """Fetch the peers' progress, or check which missing changes have arrived."""
    if not peers:
        known.is_over = True
    elif known.needs_peer_progress:
        theirs = _fetch_applied_ranges(
            peers, selectors.applied_ranges(), is_enough=lambda answers: len(answers) >= len(peers)
        )
        known.record(selectors.applied_ranges(), theirs, clock.monotonic())
    else:
        known.discard_arrived(selectors.applied_ranges(), clock.monotonic())


_monitor = _CatchUpMonitor()


def start() -> None:
    """Start catching up; call it when this process begins to answer S3 requests."""
    _monitor.start()


def is_caught_up() -> bool:
    """Return whether this node has the writes that it missed while down; usually free."""
    return _monitor.current() is None


def wait_until_caught_up() -> bool:
    """Wait up to `WAIT_SECONDS_MAX` until `is_caught_up`; return whether it is."""
    if _monitor.current() is None:
        return True
    return _monitor.wait(WAIT_SECONDS_MAX)


def not_ready_reason() -> str:
    """Return why this node is not ready for clients, and for how long; "" if it is."""
    known = _monitor.current()
    return "" if known is None or known.is_serving else known.explain(clock.monotonic())


def refresh_key(bucket: Bucket, key: str) -> None:
    """Fetch a key's entries from the peers while this node is catching up.

    Raises:
        ReadRefused: A member that has what is lacking here does not respond.
    """
    known = _monitor.current()
    wanted = set(known.holders) if known is not None else set()
    if not wanted:
        wanted = {node.node_id for node in cluster_selectors.routable() if not node.is_self}
    if not wanted and cluster_selectors.is_copying():
        raise ReadRefused(quorum_reads.STILL_JOINING)
    quorum_reads.refresh_key(bucket, key, is_enough=wanted.issubset)


# --- listings that ask a majority ----------------------------------------------------------------


def wait_for_confirmed_writes() -> None:
    """Wait until this node has all changes that a majority has confirmed so far.

    Raises:
        ReadRefused: Too few members answer, or the changes do not arrive in `WAIT_SECONDS_MAX`.
    """
    peers = cluster_selectors.registered_peers()
    own = selectors.applied_ranges()
    answers = _fetch_applied_ranges(peers, own, is_enough=_is_majority)
    if not _is_majority(answers):
        raise ReadRefused
    lack = missing_ranges(own, answers)
    deadline = clock.monotonic() + WAIT_SECONDS_MAX
    while lack and clock.monotonic() < deadline:
        clock.sleep(quorum_reads.TOKEN_POLL_SECONDS)
        lack = remaining_missing_ranges(lack, selectors.applied_ranges())
    if not lack:
        return
    own = selectors.applied_ranges()
    answers = _fetch_applied_ranges(
        peers, own, is_enough=lambda answers: len(answers) >= len(peers)
    )
    lack = missing_ranges(own, answers, lambda holders: _may_be_on_majority(holders, answers))
    if lack:
        raise ReadRefused(
            f"This node is still missing {count_changes(lack)} changes that other nodes have, "
            "and this bucket requires complete listings. "
            "Retry in a moment, or on another node."
        )


def _is_majority(answers: Collection[str]) -> bool:
    return cluster_selectors.electorate().is_reached([identity.load().node_id, *answers])


def _may_be_on_majority(holders: Collection[str], answers: Collection[str]) -> bool:
    """Return whether a majority can have a change, if all that do not answer have it."""
    electorate = cluster_selectors.electorate()
    without = {identity.load().node_id, *answers}.difference(holders)
    return any(
        len(members.difference(without)) + electorate.unmet >= needed
        for members, needed in electorate.sets()
    )


# --- what each member has applied ----------------------------------------------------------------


def _fetch_applied_ranges(
    peers: Sequence[NodeInfo], own: Applied, *, is_enough: quorum_reads.QuorumCheck
) -> dict[str, Applied]:
    """Return the members' applied ranges, including members that failed a moment ago."""
    endpoint, query = (
        FRONTIER.parsed_by(_parse_applied_ranges),
        FrontierQuery(ranges=applied_ranges_digest(own)),
    )
    return call_many(
        peers, endpoint, query, until=is_enough, timeout_seconds=REQUEST_TIMEOUT_SECONDS
    ).answers


def applied_ranges_of(peer: Peer) -> Applied:
    """Return the changes that one node has applied; raises `PeerError`."""
    return call(peer, FRONTIER.parsed_by(_parse_applied_ranges), FrontierQuery(ranges="all"))


def applied_ranges_response(known_digest: str) -> dict[str, object]:
    """Return this node's applied ranges as JSON; empty if the requester has the same."""
    own = selectors.applied_ranges()
    if applied_ranges_digest(own) == known_digest:
        return {}
    return {str(actor): [ranges.frontier, ranges.islands] for actor, ranges in own.items()}


def applied_ranges_digest(applied: Applied) -> str:
    text = json.dumps(sorted((a, r.frontier, r.islands) for a, r in applied.items()))
    return hashlib.sha256(text.encode()).hexdigest()[:32]


def _parse_applied_ranges(answer: Mapping[str, Any]) -> Applied:
    found = {}
    for actor, value in answer.items():
        frontier, islands = value
        ranges = tuple((int(low), int(high)) for low, high in islands)
        found[int(actor)] = AppliedRanges(int(frontier), ranges)
    return found
