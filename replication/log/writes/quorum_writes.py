"""Pushes `quorum` and `sync` writes directly to the other nodes, and counts their confirmations.

A member is another node of this region. For each member, a process has a queue and a thread
(`PeerPusher`), which sends in one batch all writes that have gathered during its last request. The
thread of the client's request waits on a `PendingWrite` until enough members have confirmed the
write, or until that has become impossible.

After a failure a member is skipped for a moment, so that a dead member slows nobody down. Its lane,
the background queue from the log, delivers later what the push has missed. Members that a majority
does not need get their writes a little later, in larger batches; see `sending.deferral`. The bytes
of a large object are stored before its event is sent; see `rs3gw.bodies.placing`.
"""

import contextlib
import logging
import queue
import threading
from collections.abc import Collection, Iterable
from dataclasses import dataclass, field
from operator import attrgetter
from weakref import WeakValueDictionary

from django.db import connection

from cluster import selectors as cluster_selectors
from cluster import transport as cluster_transport
from cluster.core.node import NodeInfo
from cluster.core.voting_sets import joining_ids_from_header, majority, member_sets_from_header
from cluster.rpc import recent_failures
from replication.core.events import ReplicationEvent
from replication.log.core.batch_encoding import ItemResult
from replication.log.core.circuit_breaker import Outcome
from replication.log.core.consistency_and_quorum_sizes import AckTracker
from replication.log.receiving import future_changes
from replication.log.sending import deliveries, event_transport, link_breakers, pushed_progress
from replication.log.sending.deferral import Deferral
from replication.log.visibility import promise_table
from replication.log.visibility.promise_requests import Renewal, renewer
from rs3gw.common import clock
from rs3gw.common.database import release_connections
from rs3gw.common.logs import request_ids
from rs3gw.common.returning_writers import COUNT_MAX, ReturningWriters
from rs3gw.storage import commit

logger = logging.getLogger(__name__)
# The most writes in one request to a member.
BATCH_EVENTS_MAX = 200
# The most writes that wait for one member. Further writes fail for it at once, and go by its lane.
QUEUE_MAX = 2000
# A member's thread ends after this many seconds without a write.
IDLE_SECONDS = 60.0
# After a batch, the pusher waits a moment for the same clients' next writes, to batch them too. It
# does not wait for a client whose object had more bytes than this, which gains little from a batch.
GATHERED_BYTES_MAX = 256 * 1024
# The results with which a member confirms that it has a write, or a later one that replaces it.
CONFIRMED_CODES = frozenset({"applied", "duplicate", "superseded"})


@dataclass(slots=True, weakref_slot=True)
class PendingWrite:
    """A write that waits for the members to confirm it.

    Attributes:
        inline: The object's bytes if they are small, and the caller has them in memory.
        trackers: The counters of confirmations, all of which must be satisfied. The first counts
            among the current members. The others count among the former or future members, while
            the membership is changing.
        is_contested: Whether a member has confirmed the write but may serve a rival one instead.
        counts_majorities: Whether `require_majorities` has an effect, as it must for `quorum`.
        sent_at: When the write was queued for the members, by `clock.monotonic`.
        spare: The pushers of the members that the write needs only if another member fails.
    """

    event: ReplicationEvent
    inline: bytes | None
    trackers: list[AckTracker]
    is_contested: bool = False
    counts_majorities: bool = False
    sent_at: float = 0.0
    failed_members: set[str] = field(default_factory=set)
    spare: Collection[PeerPusher] = ()
    _lock: threading.Lock = field(default_factory=threading.Lock)
    # Wakes the writer; a `Condition` costs ten times as much.
    _wakeups: queue.SimpleQueue[None] = field(default_factory=queue.SimpleQueue)
    _confirmed: set[str] = field(default_factory=set)
    _with_new_disk: set[str] = field(default_factory=set)

    @property
    def confirmed_by(self) -> Collection[str]:
        """The members that have the write; more may be added after the wait has ended."""
        return self._confirmed

    def confirm(self, node_id: str) -> None:
        """Count a member's confirmation, and wake the writer if that may decide the write."""
        with self._lock:
            if node_id in self._with_new_disk:
                return
            self._confirmed.add(node_id)
            for tracker in self.trackers:
                tracker.ack(node_id)
            if self.trackers[0].state != "pending":
                self._wakeups.put(None)

    def require_majorities(self, member_sets: Iterable[frozenset[str]]) -> None:
        """Also require a majority of each of these sets, which a peer has reported.

        The peer may know of a change of the membership that this node does not know yet.
        """
        if not self.counts_majorities:
            return
        with self._lock:
            for members in member_sets:
                if members in map(attrgetter("members"), self.trackers):
                    continue
                tracker = AckTracker(needed=majority(len(members)), members=members)
                for node_id in self._confirmed:
                    tracker.ack(node_id)
                for node_id in self.failed_members | self._with_new_disk:
                    tracker.fail(node_id)
                self.trackers.append(tracker)

    def revoke_ack(self, joining: Iterable[str]) -> None:
        """Discard the confirmations of members that have got a new disk, and so lost the write."""
        with self._lock:
            self._with_new_disk.update(joining)
            for node_id in joining:
                for tracker in self.trackers:
                    tracker.revoke_ack(node_id)
            self._confirmed.difference_update(self._with_new_disk)
            self._wakeups.put(None)

    def record_result(self, node_id: str, result: ItemResult) -> None:
        """Count a member's result for this write as a confirmation or as a failure."""
        # A value from the future means a wrong clock. If it was acknowledged, others show it too.
        if result.code not in CONFIRMED_CODES or (
            result.newer is not None and result.newer.hlc > future_changes.newest_hlc()
        ):
            self.fail(node_id)
            return
        if result.newer is not None or result.code != "applied":
            self.is_contested = True
        self.confirm(node_id)

    def fail(self, node_id: str) -> None:
        """Record that a member will not confirm the write, and send it to the spare members now."""
        with self._lock:
            for tracker in self.trackers:
                tracker.fail(node_id)
            self.failed_members.add(node_id)
            self._wakeups.put(None)
        if all(peer.node_id != node_id for peer in self.spare):
            for peer in self.spare:
                peer.hurry()

    def wait(self, timeout_seconds: float) -> str:
        """Wait until `state` is `reached` or `impossible`, and return it; `pending` on timeout."""
        deadline = clock.monotonic() + timeout_seconds
        while True:
            with self._lock:
                state = self.state()
            if state != "pending" or (now := clock.monotonic()) >= deadline:
                return state
            try:
                self._wakeups.get(timeout=deadline - now)
            except queue.Empty:
                return state

    def shortfall(self) -> tuple[int, int]:
        """Return the confirmations received and needed, of the first tracker that has too few."""
        with self._lock:
            counts = [(tracker.acked_count, tracker.needed) for tracker in self.trackers]
        return next((pair for pair in counts if pair[0] < pair[1]), counts[0])

    def state(self) -> str:
        """Return `reached` (enough confirmations), `impossible` or `pending`."""
        states = set(map(attrgetter("state"), self.trackers))
        if states == {"reached"}:
            return "reached"
        return "impossible" if "impossible" in states else "pending"


# The writes that are not confirmed yet, by their Python `id`.
_waiting: WeakValueDictionary[int, PendingWrite] = WeakValueDictionary()
# Counts the clients whose writes were just confirmed, and whose next writes are expected.
_returning = ReturningWriters()


class PeerPusher:
    """The queue of writes for one member, and the thread that sends them.

    Attributes:
        needed_at: When the member last confirmed a write that was still waiting, by
            `clock.monotonic`. It is 0 after a failure. The latest time marks the fastest member.
    """

    def __init__(self, node_id: str) -> None:
        self.node_id = node_id
        self.needed_at = 0.0
        self._queue: queue.SimpleQueue[PendingWrite] = queue.SimpleQueue()
        # Not empty while the queue has a write that must not be deferred.
        self._urgent: queue.SimpleQueue[None] = queue.SimpleQueue()
        self._thread: threading.Thread | None = None
        self._lock = threading.Lock()
        self._sender: tuple[NodeInfo, event_transport.PeerSender] | None = None
        self._deferral = Deferral()

    def submit(self, write: PendingWrite, *, is_urgent: bool = True) -> None:
        """Queue a write for this member, or fail it at once if the member is skipped."""
        if link_breakers.should_skip_member(self.node_id) or self._queue.qsize() >= QUEUE_MAX:
            self.needed_at = 0.0
            write.fail(self.node_id)
            return
        self._queue.put(write)
        if is_urgent or self._queue.qsize() >= BATCH_EVENTS_MAX:
            self.hurry()
        with self._lock:
            if self._thread is None:
                name = f"push-{self.node_id}"
                thread = threading.Thread(target=self._loop, name=name, daemon=True)
                thread.start()
                self._thread = thread

    def hurry(self) -> None:
        """End the deferral of the queued writes, so that the thread sends them now."""
        if self._urgent.empty():
            self._urgent.put(None)

    def _loop(self) -> None:
        """Send batches until the queue has been empty for `IDLE_SECONDS`."""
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
                release_connections()
        except BaseException:
            # The next write starts a new thread.
            with self._lock:
                self._thread = None
            raise
        finally:
            connection.close()

    def _next_batch(self) -> list[PendingWrite]:
        """Wait for a write, let further writes gather, and return them; [] after an idle time."""
        try:
            batch = [self._queue.get(timeout=IDLE_SECONDS)]
        except queue.Empty:
            return []
        with contextlib.suppress(queue.Empty):
            self._urgent.get(timeout=self._deferral.seconds_left())
        if self._queue.qsize() < COUNT_MAX:
            _returning.wait()
        while not self._urgent.empty():
            self._urgent.get()
        while len(batch) < BATCH_EVENTS_MAX and not self._queue.empty():
            batch.append(self._queue.get())
        return batch

    def _deliver(self, batch: list[PendingWrite]) -> None:
        """Send a batch, fail its writes on any error, and tell the member's circuit breaker."""
        try:
            self._send(batch)
        except Exception as error:
            if not isinstance(error, cluster_transport.PeerError):
                logger.exception("a push to %s failed", self.node_id)
            outcome = link_breakers.classify_error(error)
            if outcome not in (None, Outcome.BUSY):
                # A member that refuses writes is skipped like one that does not answer.
                recent_failures.record_failure(self.node_id)
            self.needed_at = 0.0
            for write in batch:
                write.fail(self.node_id)
            link_breakers.record_outcome(
                link_breakers.member_key(self.node_id), outcome, str(error)
            )
        else:
            link_breakers.record_outcome(link_breakers.member_key(self.node_id), Outcome.OK)

    def _send(self, batch: list[PendingWrite]) -> None:
        """Send a batch to the member, and process the results and other news in its answer."""
        if link_breakers.should_skip_member(self.node_id):
            raise link_breakers.RequestNotSent(f"{self.node_id} failed a moment ago.")
        node = cluster_selectors.member(self.node_id)
        if node is None:
            raise link_breakers.RequestNotSent(f"{self.node_id} is no longer a member.")
        # A sender caches bucket records; it is replaced with the snapshot of the members.
        if self._sender is None or self._sender[0] is not node:
            self._sender = node, event_transport.PeerSender(cluster_transport.client(node))
        sender = self._sender[1]
        started = clock.monotonic()
        # The writes belong to several requests, so the batch gets an id of its own.
        request_ids.begin()
        inline = {w.event.body_sha256: w.inline for w in batch if w.inline is not None}
        events = [write.event for write in batch]
        renewal = Renewal(
            promise_table.find_member(self.node_id) if renewer.has_clients(started) else None
        )
        packed = event_transport.pack_batch(
            events,
            inline=inline,
            records=sender.cached_bucket_records(events),
            asks_to_defer=self._deferral.begin_batch(),
            are_placed=True,
            renews_promise=renewal.is_due,
        )
        # PostgreSQL's pool has fewer connections than a large region has pushers.
        release_connections()
        answer = event_transport.send_batch(sender.client, packed)
        self._deferral.record_answer(
            node.address, is_allowed=answer.may_defer and len(batch) < BATCH_EVENTS_MAX
        )
        confirmed = self._record_results(batch, answer)
        renewal.record(answer.promise)
        pushed_progress.record(node, answer.frontiers)
        deliveries.log_batch(
            "delivered", confirmed, started, destination=self.node_id, kind="member", lane="direct"
        )

    def _record_results(
        self, batch: list[PendingWrite], answer: event_transport.BatchResponse
    ) -> list[ReplicationEvent]:
        """Pass each write its result; return the events that the member has."""
        waiting = [write for write in batch if id(write) in _waiting]
        if waiting:
            self.needed_at = clock.monotonic()
        member_sets = member_sets_from_header(answer.members)
        joining = joining_ids_from_header(answer.members)
        by_dot = {(result.actor, result.seq): result for result in answer.results}
        confirmed: list[ReplicationEvent] = []
        for write in batch:
            write.require_majorities(member_sets)
            if joining:
                write.revoke_ack(joining)
            result = by_dot.get((write.event.actor, write.event.seq))
            if result is None:
                write.fail(self.node_id)
                continue
            write.record_result(self.node_id, result)
            if result.code in CONFIRMED_CODES:
                confirmed.append(write.event)
        self._expect_writers_of(waiting)
        return confirmed

    def _expect_writers_of(self, writes: list[PendingWrite]) -> None:
        """Announce that the clients of the now confirmed writes will probably write again soon.

        The next commit and the next batch then wait a moment for those clients.
        """
        done = [write for write in writes if write.state() == "reached"]
        for write in done:
            _waiting.pop(id(write), None)
        if count := sum(write.event.body_size_bytes <= GATHERED_BYTES_MAX for write in done):
            seconds = 2 * self._deferral.busy_seconds
            for writers in (commit.returning_writers, _returning):
                writers.expect(count, others=len(_waiting), busy_seconds=seconds)


class Pusher:
    """Holds the `PeerPusher` of each member, and hands writes to them."""

    def __init__(self) -> None:
        self._peers: dict[str, PeerPusher] = {}
        self._lock = threading.Lock()

    def peer(self, node_id: str) -> PeerPusher:
        """Return the pusher of a member, and create it if necessary."""
        with self._lock:
            if node_id not in self._peers:
                self._peers[node_id] = PeerPusher(node_id)
            return self._peers[node_id]

    def push(self, write: PendingWrite, node_ids: list[str]) -> None:
        """Queue a write for all given members, as urgent for as many of the fastest as it needs."""
        _waiting[id(write)], first = write, write.trackers[0]
        needed = first.needed - first.acked_count if len(write.trackers) == 1 else len(node_ids)
        peers = sorted(map(self.peer, node_ids), key=attrgetter("needed_at"), reverse=True)
        write.spare = peers[max(0, needed) :]
        for rank, peer in enumerate(peers):
            peer.submit(write, is_urgent=rank < needed or bool(write.failed_members))
        _returning.count_arrival()


pusher = Pusher()
