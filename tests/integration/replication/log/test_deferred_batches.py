"""Members that a majority does not need get a stream of writes in larger batches."""

import threading
from collections import Counter, defaultdict
from itertools import count

import pytest

from cluster import selectors as cluster_selectors
from cluster import transport
from cluster.rpc import peer_threads
from replication.core.events import EventKind, ReplicationEvent
from replication.log.core.batch_encoding import ItemResult, decode_batch, encode_results
from replication.log.core.consistency_and_quorum_sizes import AckTracker
from replication.log.sending import deferral, link_breakers
from replication.log.writes import quorum_writes
from replication.log.writes.quorum_writes import PendingWrite, Pusher
from rs3gw.common import identity
from tests.helpers.servers import patience
from tests.integration.replication.member_nodes import node

PEERS = ["east-2", "east-3"]
WRITES = 60
WAIT_SECONDS = 10


class Members:
    """Two members that confirm every event, and the writer that pushes to them."""

    def __init__(self):
        self.agrees = True
        self.codes = dict.fromkeys(PEERS, "applied")
        self.requests, self.seqs = Counter(), defaultdict(set)
        self.running = {name: threading.Event() for name in PEERS}
        self.changed = threading.Condition()
        self._pusher, self._numbers = Pusher(), count(1)
        for event in self.running.values():
            event.set()

    def respond(self, name, body):
        assert self.running[name].wait(WAIT_SECONDS * patience())
        batch = decode_batch(body)
        with self.changed:
            self.requests[name] += 1
            self.seqs[name].update(event.seq for event in batch.events)
            self.changed.notify_all()
        results = [
            ItemResult(actor=e.actor, seq=e.seq, code=self.codes[name]) for e in batch.events
        ]
        headers = {"x-rs3gw-defer": "1"} if self.agrees and batch.asks_to_defer else {}
        return transport.PeerResponse(200, headers, encode_results(results))

    def write(self, needed=2):
        event = ReplicationEvent(
            kind=EventKind.DELETE_OBJECT, bucket="b", key="k", actor=256, seq=next(self._numbers)
        )
        write = PendingWrite(event, None, [AckTracker(needed=needed, members=["own", *PEERS])])
        write.confirm("own")
        self._pusher.push(write, PEERS)
        assert write.wait(WAIT_SECONDS * patience()) == "reached"
        return event.seq

    def have(self, seq):
        with self.changed:
            return self.changed.wait_for(
                lambda: all(len(self.seqs[name]) == seq for name in PEERS),
                WAIT_SECONDS * patience(),
            )


def defer_for(monkeypatch, seconds):
    monkeypatch.setattr(deferral, "DEFER_SECONDS_MIN", seconds)
    monkeypatch.setattr(deferral, "DEFER_SECONDS_MAX", seconds)


@pytest.fixture
def members(monkeypatch):
    identity.ensure()
    threads_before = set(threading.enumerate())
    made, nodes = Members(), {name: node(name) for name in PEERS}
    monkeypatch.setattr(cluster_selectors, "member", nodes.get)
    monkeypatch.setattr(link_breakers, "should_skip_member", lambda _: False)
    monkeypatch.setattr(link_breakers, "record_outcome", lambda *_: False)
    monkeypatch.setattr(quorum_writes, "IDLE_SECONDS", 0.2)
    monkeypatch.setattr(peer_threads, "IDLE_SECONDS", 0.2)
    monkeypatch.setattr(deferral, "STREAM_PAUSE_SECONDS", WAIT_SECONDS)
    defer_for(monkeypatch, 0.3)
    monkeypatch.setattr(
        transport.PeerClient, "request", lambda peer, *_, body, **__: made.respond(peer.name, body)
    )
    for _ in range(deferral.STREAM_BATCHES + 1):
        assert made.have(made.write())
    made.requests.clear()
    yield made
    for thread in set(threading.enumerate()) - threads_before:
        thread.join(WAIT_SECONDS * patience())


def test_member_outside_the_majority_gets_all_writes_in_few_requests(members):
    assert members.have([members.write() for _ in range(WRITES)][-1])
    assert min(members.requests.values()) < WRITES / 2


def test_member_that_does_not_agree_gets_each_write_at_once(members, monkeypatch):
    members.agrees = False
    assert members.have(members.write(needed=3))
    defer_for(monkeypatch, 3600)
    for _ in range(5):
        assert members.have(members.write())


def test_write_that_needs_all_members_is_not_deferred(members, monkeypatch):
    defer_for(monkeypatch, 3600)
    for _ in range(5):
        members.write()
        members.write(needed=3)


@pytest.mark.parametrize("frozen", PEERS)
def test_other_member_takes_over_from_a_frozen_one(members, frozen, monkeypatch):
    members.write()
    members.running[frozen].clear()
    members.write()
    defer_for(monkeypatch, 3600)
    for _ in range(5):
        members.write()
    members.running[frozen].set()
    assert members.have(members.write(needed=3))


@pytest.mark.parametrize("refusing", PEERS)
def test_other_member_takes_over_at_once_from_one_that_refuses(members, refusing, monkeypatch):
    defer_for(monkeypatch, 3600)
    members.write(needed=3)
    members.codes[refusing] = "retry"
    members.write()
    members.codes[refusing] = "applied"
    assert members.have(members.write(needed=3))
