"""A quorum write on five nodes waits for three copies of a large body, wherever they can go."""

import hashlib
import json
import threading
from itertools import count

import pytest

from cluster import selectors as cluster_selectors
from cluster import transport
from cluster.core.config import ReplicationMode
from cluster.core.placement import Member
from cluster.rpc import member_streams, peer_threads
from replication.bodies import body_holders
from replication.bodies.body_endpoints import WANTED_BODIES
from replication.bodies.core.body_placement import Plan
from replication.bodies.transfers import body_offers
from replication.core.events import EventKind, ReplicationEvent
from replication.log.core.batch_encoding import ItemResult, decode_batch, encode_results
from replication.log.sending import link_breakers
from replication.log.writes import quorum_writes, write_modes
from rs3gw.common import identity
from rs3gw.storage.disks import blobs
from tests.integration.replication.member_nodes import node
from tests.servers import patience

PEERS = ["east-2", "east-3", "east-4", "east-5"]
WAIT_SECONDS = 20


class Members:
    """Four pretended members, and a body that belongs here and on east-2 and east-3."""

    def __init__(self, own):
        self.have, self.full, self.frozen = set(), set(), set()
        self.attached_for = set()
        self.thaw = threading.Event()
        for number in count():
            self.body = b"%d" % number + bytes(100_000)
            self.sha256 = hashlib.sha256(self.body).hexdigest()
            if set(body_holders.holder_ids(self.sha256)) == {own, "east-2", "east-3"}:
                break

    def request(self, name, method, path, *, body, **_):
        if path == WANTED_BODIES.path:
            answer = json.dumps({"wanted": json.loads(body)["take"]}).encode()
        else:
            batch, code = decode_batch(body), "applied"
            events = batch.events
            for data in batch.attached_bodies.values():
                self.attached_for.add(name)
                code = code if self.stores(name, data) else "need_body"
            answer = encode_results(
                [ItemResult(actor=e.actor, seq=e.seq, code=code) for e in events]
            )
        return transport.PeerResponse(200, {}, answer)

    def send_stream(self, name, method, path, chunks, size_bytes):
        if not self.stores(name, b"".join(chunks)):
            raise transport.PeerRefused(name, 507, b"")

    def stores(self, name, data):
        assert data == self.body
        if name in self.frozen:
            self.thaw.wait()
        self.have |= {name} - self.full - self.frozen
        return name in self.have

    def write(self):
        blobs.stage([self.body]).install()
        event = ReplicationEvent(
            kind=EventKind.PUT_OBJECT,
            bucket="b",
            key="k",
            actor=256,
            seq=1,
            body_sha256=self.sha256,
            body_size_bytes=len(self.body),
        )
        pending = write_modes.start_replication(event, ReplicationMode.QUORUM)
        return pending.wait(WAIT_SECONDS * patience())


@pytest.fixture(params=[False, True], ids=["body by request", "body in the batch"])
def attaches(request, monkeypatch):
    monkeypatch.setattr(member_streams, "is_supported", lambda _: request.param)
    monkeypatch.setattr(body_offers, "NEW_SECONDS", 3600)
    return request.param


@pytest.fixture
def members(db, settings, monkeypatch, attaches):
    settings.RS3GW_REPLICATION_FACTOR = 3
    own, nodes = identity.ensure().node_id, {name: node(name) for name in PEERS}
    plan = Plan(members=tuple(map(Member, [own, *PEERS])))
    monkeypatch.setattr(body_holders, "current_plan", lambda: plan)
    monkeypatch.setattr(cluster_selectors, "member", nodes.get)
    monkeypatch.setattr(cluster_selectors, "registered_peers", nodes.values)
    monkeypatch.setattr(cluster_selectors, "routable", lambda: [node(own), *nodes.values()])
    monkeypatch.setattr(cluster_selectors, "quorum_size", lambda: 5)
    monkeypatch.setattr(link_breakers, "should_skip_member", lambda _: False)
    monkeypatch.setattr(link_breakers, "record_outcome", lambda *_: False)
    monkeypatch.setattr(write_modes, "pusher", quorum_writes.Pusher())
    monkeypatch.setattr(quorum_writes, "OVERDUE_SECONDS", 3600)
    monkeypatch.setattr(quorum_writes, "threads", peer_threads.PeerThreads())
    for module in (quorum_writes, peer_threads):
        monkeypatch.setattr(module, "IDLE_SECONDS", 0.1)
    made, threads_before = Members(own), set(threading.enumerate())
    for method in ("request", "send_stream"):

        def deliver(client, *arguments, _method=method, **options):
            return getattr(made, _method)(client.name, *arguments, **options)

        monkeypatch.setattr(transport.PeerClient, method, deliver)
    yield made
    made.thaw.set()
    for kind in ("call-", "push-") * 2:
        for thread in set(threading.enumerate()) - threads_before:
            if thread.name.startswith(kind):
                thread.join(WAIT_SECONDS * patience())


def test_write_waits_for_all_three_holders(members, attaches):
    assert (members.write(), members.have) == ("reached", {"east-2", "east-3"})
    assert members.attached_for == (members.have if attaches else set())


def test_others_replace_holders_with_a_full_disk(members):
    members.full = {"east-2", "east-3"}
    assert (members.write(), members.have) == ("reached", {"east-4", "east-5"})


def test_others_replace_holders_that_hang(members, monkeypatch):
    monkeypatch.setattr(quorum_writes, "OVERDUE_SECONDS", 0.1)
    members.frozen = {"east-2", "east-3"}
    assert (members.write(), members.have) == ("reached", {"east-4", "east-5"})


def test_two_copies_do_not_acknowledge_a_write(members):
    members.full = {"east-3", "east-4", "east-5"}
    assert members.write() == "impossible"
