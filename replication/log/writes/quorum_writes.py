"""Sends quorum and synchronous writes to the members at once.

Each member has a queue and a thread, which sends all writes that have gathered during the last
request. A write waits until enough members have confirmed it, or cannot any more. After a failure a
member is skipped for a moment, so a dead one slows nobody down. Its lane delivers what is missing.
"""

import contextlib
import logging
import queue
import threading
from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass, field
from functools import partial

from django.db import connection

from cluster import selectors as cluster_selectors
from cluster import transport as cluster_transport
from cluster.core.voting_sets import joining_ids_from_header, majority, member_sets_from_header
from cluster.rpc import recent_failures
from cluster.rpc.peer_threads import threads
from replication.core.events import ReplicationEvent
from replication.log import entry_conversion
from replication.log.bodies import BLOB_PATH, is_inline
from replication.log.core.circuit_breaker import Outcome
from replication.log.core.consistency_and_quorum_sizes import AckTracker
from replication.log.sending import deliveries, event_transport, link_breakers
from rs3gw.common import clock
from rs3gw.common.logs import request_ids
from rs3gw.storage.core.siblings import ConcurrentWinner, Dot

logger = logging.getLogger(__name__)
BATCH_EVENTS_MAX = 200
QUEUE_MAX = 2000
IDLE_SECONDS = 60.0
CONFIRMED_CODES = frozenset({"applied", "duplicate", "superseded"})


@dataclass(slots=True)
class PendingWrite:
    """A write that waits for the members to confirm it.

    Attributes:
        inline: Its small body, if the caller has it in memory.
        trackers: Count the confirmations; all must be reached. The first counts members that have
            the entry. Others count the same among other sets of members, or copies of a large body.
        takers: Members that take a copy of each large body, by its hash.
        can_be_overtaken: If a member shows something newer that this write had not seen, stop
            waiting: the write needs a later time, or it would be lost to a change that was
            confirmed before it. Otherwise such a member counts as a confirmation.
        dots: The dots under which the write was stored so far. If a member shows a change whose
            writer had seen one of them, the write is confirmed.
        newer: What a member shows instead of this write.
        counts_majorities: Also ask for a majority of each set of members that a peer reports.
        sent_at: When it was queued for the members, by `clock.monotonic`.
    """

    event: ReplicationEvent
    inline: bytes | None
    trackers: list[AckTracker]
    takers: Mapping[str, Collection[str]] = field(default_factory=dict)
    can_be_overtaken: bool = False
    dots: Collection[Dot] = ()
    newer: ConcurrentWinner | None = None
    counts_majorities: bool = False
    sent_at: float = 0.0
    _changed: threading.Condition = field(default_factory=threading.Condition)
    failed_members: set[str] = field(default_factory=set)
    _confirmed: set[str] = field(default_factory=set)
    _showing_newer: set[str] = field(default_factory=set)
    _with_new_disk: set[str] = field(default_factory=set)

    def confirm(self, node_id: str) -> None:
        with self._changed:
            if node_id in self._with_new_disk:
                return
            self._confirmed.add(node_id)
            for tracker in self.trackers:
                tracker.ack(node_id)
            self._changed.notify_all()

    def require_majorities(self, member_sets: Iterable[frozenset[str]]) -> None:
        """Also require a majority of each of these sets, which a peer has reported.

        The peer may know of a change of the membership that this node does not know yet.
        """
        if not self.counts_majorities:
            return
        with self._changed:
            for members in member_sets:
                if any(tracker.members == members for tracker in self.trackers):
                    continue
                tracker = AckTracker(needed=majority(len(members)), members=members)
                for node_id in self._confirmed:
                    tracker.ack(node_id)
                for node_id in self.failed_members | self._with_new_disk:
                    tracker.fail(node_id)
                self.trackers.append(tracker)

    def revoke_ack(self, joining: Iterable[str]) -> None:
        """Revoke the confirmations of members with a new disk: the write was on the old one."""
        with self._changed:
            self._with_new_disk.update(joining)
            for node_id in joining:
                for tracker in self.trackers:
                    tracker.revoke_ack(node_id)
            self._confirmed.difference_update(self._with_new_disk)
            self._changed.notify_all()

    def record_newer(self, node_id: str, newer: ConcurrentWinner) -> None:
        """Record that a member has the write but serves a newer value."""
        if not self.can_be_overtaken or any(newer.seen.covers(*dot) for dot in self.dots):
            self.confirm(node_id)
            return
        with self._changed:
            self._showing_newer.add(node_id)
            before = self.newer or newer
            hlc = max(before.hlc, newer.hlc)
            self.newer = ConcurrentWinner(hlc, before.context.merge(newer.context))
            self._changed.notify_all()

    def accept_newer(self) -> None:
        """Count members that serve a newer value as confirmations from now on."""
        with self._changed:
            self.can_be_overtaken, self.newer = False, None
        for node_id in self._showing_newer:
            self.confirm(node_id)

    def fail(self, node_id: str) -> None:
        with self._changed:
            for tracker in self.trackers:
                tracker.fail(node_id)
            self.failed_members.add(node_id)
            self._changed.notify_all()

    def wait(self, timeout_seconds: float) -> str:
        """Wait for `reached`, `impossible` or `overtaken`; return `pending` if time runs out."""
        with self._changed:
            self._changed.wait_for(lambda: self._state() != "pending", timeout_seconds)
            return self._state()

    def _state(self) -> str:
        states = {tracker.state for tracker in self.trackers}
        if states == {"reached"}:
            return "reached"
        if self.newer is not None:
            return "overtaken"
        return "impossible" if "impossible" in states else "pending"


class PeerPusher:
    """The queue and the thread of one member."""

    def __init__(self, node_id: str) -> None:
        self.node_id = node_id
        self._queue: queue.Queue[PendingWrite] = queue.Queue(maxsize=QUEUE_MAX)
        self._thread: threading.Thread | None = None
        self._lock = threading.Lock()

    def submit(self, write: PendingWrite) -> None:
        """Queue a write for this member, or fail it at once if the member is skipped."""
        if link_breakers.should_skip_member(self.node_id):
            write.fail(self.node_id)
            return
        try:
            self._queue.put_nowait(write)
        except queue.Full:
            write.fail(self.node_id)
            return
        with self._lock:
            if self._thread is None or not self._thread.is_alive():
                name = f"push-{self.node_id}"
                self._thread = threading.Thread(target=self._loop, name=name, daemon=True)
                self._thread.start()

    def _loop(self) -> None:
        try:
            while True:
                batch = self._next_batch()
                if not batch:
                    with self._lock:
                        if self._queue.empty():
                            self._thread = None
                            return
                    continue
                self._deliver(batch)
        finally:
            connection.close()

    def _next_batch(self) -> list[PendingWrite]:
        batch = []
        with contextlib.suppress(queue.Empty):
            batch.append(self._queue.get(timeout=IDLE_SECONDS))
            while len(batch) < BATCH_EVENTS_MAX:
                batch.append(self._queue.get_nowait())
        return batch

    def _deliver(self, batch: list[PendingWrite]) -> None:
        try:
            self._send(batch)
        except Exception as error:
            if not isinstance(error, cluster_transport.PeerError):
                logger.exception("a push to %s failed", self.node_id)
            outcome = link_breakers.classify_error(error)
            if outcome not in (None, Outcome.BUSY):
                # A member that refuses writes is skipped like one that does not answer.
                recent_failures.record_failure(self.node_id)
            for write in batch:
                write.fail(self.node_id)
            link_breakers.record_outcome(
                link_breakers.member_key(self.node_id), outcome, str(error)
            )
        else:
            link_breakers.record_outcome(link_breakers.member_key(self.node_id), Outcome.OK)

    def _send(self, batch: list[PendingWrite]) -> None:
        if link_breakers.should_skip_member(self.node_id):
            raise link_breakers.RequestNotSent(f"{self.node_id} failed a moment ago.")
        node = cluster_selectors.member(self.node_id)
        if node is None:
            raise link_breakers.RequestNotSent(f"{self.node_id} is no longer a member.")
        client = cluster_transport.client(node)
        started = clock.monotonic()
        # The writes belong to several requests, so the batch gets an id of its own.
        request_ids.begin()
        inline = {w.event.body_sha256: w.inline for w in batch if w.inline is not None}
        events = [write.event for write in batch]
        answer = event_transport.send_batch(
            client, event_transport.pack_batch(client, events, inline=inline)
        )
        member_sets = member_sets_from_header(answer.members)
        joining = joining_ids_from_header(answer.members)
        by_dot = {(result.actor, result.seq): result for result in answer.results}
        confirmed: list[ReplicationEvent] = []
        for write in batch:
            write.require_majorities(member_sets)
            write.revoke_ack(joining)
            result = by_dot.get((write.event.actor, write.event.seq))
            if result is None or result.code not in CONFIRMED_CODES:
                write.fail(self.node_id)
                continue
            confirmed.append(write.event)
            if result.newer is not None:
                write.record_newer(self.node_id, result.newer)
            else:
                write.confirm(self.node_id)
        deliveries.log_batch(
            "delivered", confirmed, started, destination=self.node_id, kind="member", lane="direct"
        )


class Pusher:
    def __init__(self) -> None:
        self._peers: dict[str, PeerPusher] = {}
        self._lock = threading.Lock()

    def peer(self, node_id: str) -> PeerPusher:
        with self._lock:
            if node_id not in self._peers:
                self._peers[node_id] = PeerPusher(node_id)
            return self._peers[node_id]

    def push(self, write: PendingWrite, node_ids: list[str]) -> None:
        bodies = entry_conversion.event_bodies(write.event)
        large = [(sha256, size) for sha256, size in bodies if not is_inline(size)]
        for node_id in node_ids:
            peer = self.peer(node_id)
            if large and not link_breakers.should_skip_member(node_id):
                send = partial(self._send_bodies_first, write, peer, large)
                if not threads.submit((node_id, "PUT", BLOB_PATH), send):
                    write.fail(node_id)
            else:
                peer.submit(write)

    @staticmethod
    def _send_bodies_first(
        write: PendingWrite, peer: PeerPusher, bodies: list[tuple[str, int]]
    ) -> None:
        try:
            node = cluster_selectors.member(peer.node_id)
            if node is None:
                raise cluster_transport.PeerUnreachable(f"{peer.node_id} is no longer a member.")
            taken = {sha for sha, names in write.takers.items() if peer.node_id in names}
            event_transport.send_bodies(cluster_transport.client(node), bodies, must_take=taken)
            peer.submit(write)
        except Exception as error:
            if not isinstance(error, cluster_transport.PeerError):
                logger.exception("bodies for %s were not sent", peer.node_id)
            write.fail(peer.node_id)


pusher = Pusher()
