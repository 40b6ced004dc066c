"""Where a new body is stored, among three pretended members with more or less room."""

import errno
import hashlib
import json
import os
import shutil
import threading
from dataclasses import replace
from datetime import timedelta
from itertools import count
from types import SimpleNamespace

import pytest

from cluster import round_trips, transport
from cluster import selectors as cluster_selectors
from cluster.core.announced_levels import LABEL
from cluster.core.config import ReplicationMode
from cluster.core.placement import Member
from replication.bodies import body_holders, member_room
from replication.bodies.body_endpoints import STORE_BODY
from replication.bodies.core.body_placement import Plan
from replication.bodies.core.node_room import UNLIMITED, Room
from replication.log.core.body_copies import choose_keepers
from replication.log.errors import WriteRefused
from replication.log.receiving import wanted_bodies
from replication.log.sending import link_breakers
from replication.log.writes import body_handover, body_spool, new_bodies
from replication.models import DropMark
from rs3gw.common import clock, identity
from rs3gw.common.releases import CURRENT
from rs3gw.storage.disks import blobs
from rs3gw.storage.disks.body_folders import data_folder
from rs3gw.storage.errors import RegionFull
from tests.collector import collect
from tests.integration.replication.member_nodes import node
from tests.servers import wait_until

MIB = 2**20
PEERS = ["first", "second", "third"]
ASYNC, QUORUM = ReplicationMode.ASYNCHRONOUS, ReplicationMode.QUORUM
NO_ROOM = Room(0, 2**40)


def name_of(data):
    return hashlib.sha256(data).hexdigest()


def temporary_files():
    return set(data_folder().incoming.glob("*"))


class Members:
    """Their order for each body is that of `PEERS`, and this node comes last."""

    def __init__(self):
        self.own = identity.ensure().node_id
        self.nodes = {
            name: replace(node(name), metadata={LABEL: str(CURRENT.value)}) for name in PEERS
        }
        self.stored, self.full, self.down, self.rooms, self.paths = {}, set(), set(), {}, set()

    def request(self, name, method, path, *, body, **_):
        self.paths.add(path)
        if name in self.down:
            raise transport.PeerUnreachable
        if path != STORE_BODY.path:
            answer = {"wanted": list({*json.loads(body)["take"]} - {self.stored.get(name)})}
        else:
            answer = "" if name in self.full else self.stored.setdefault(name, name_of(body))
        return transport.PeerResponse(200, {}, json.dumps(answer).encode())

    def send_stream(self, name, method, path, chunks, size_bytes):
        if name in self.full:
            raise transport.PeerRefused(name, 507, b"")
        self.stored[name] = name_of(b"".join(chunks))

    def write(self, mode, size_bytes=50_000):
        """Return the nodes that have a new body when its object may be committed."""
        filler = os.urandom(size_bytes)
        for number in count():
            data = filler + b"%d" % number
            if body_holders.current_plan().holders(name_of(data), 0) == [*PEERS, self.own]:
                break
        body = new_bodies.receive([data[:30_000], data[30_000:]], expected_bytes=len(data))
        try:
            new_bodies.prepare_commit(body, mode)
        finally:
            body.discard()
        found = {name for name, sha256 in self.stored.items() if sha256 == name_of(data)}
        assert body.keepers == found | ({self.own} if blobs.is_on_disk(name_of(data)) else set())
        return body.keepers


@pytest.fixture
def members(db, settings, monkeypatch):
    settings.RS3GW_REPLICATION_FACTOR = 2
    made, before = Members(), temporary_files()
    plan = Plan(members=tuple(map(Member, [made.own, *PEERS])))
    monkeypatch.setattr(body_holders, "current_plan", lambda: plan)
    monkeypatch.setattr(member_room, "room_of", lambda name: made.rooms.get(name, UNLIMITED))
    monkeypatch.setattr(cluster_selectors, "member", made.nodes.get)
    for name in ("routable", "registered_members"):
        monkeypatch.setattr(cluster_selectors, name, made.nodes.values)
    monkeypatch.setattr(cluster_selectors, "quorum_size", lambda: 4)
    monkeypatch.setattr(link_breakers, "should_skip_member", lambda _: False)
    for method in ("request", "send_stream"):

        def deliver(client, *arguments, _method=method, **options):
            return getattr(made, _method)(client.name, *arguments, **options)

        monkeypatch.setattr(transport.PeerClient, method, deliver)
    yield made
    assert temporary_files() == before


@pytest.fixture
def fill_disk(monkeypatch):
    usage = SimpleNamespace(free=0, used=2**40, total=2**40)
    return lambda: monkeypatch.setattr(shutil, "disk_usage", lambda _: usage)


@pytest.mark.parametrize("size_bytes", [50_000, 2 * MIB])
def test_node_that_is_no_holder_keeps_no_file(members, size_bytes):
    assert members.write(QUORUM, size_bytes) == {"first", "second"}


@pytest.mark.parametrize("size_bytes", [50_000, 2 * MIB])
def test_next_member_stands_in_for_one_that_refuses(members, size_bytes):
    members.full = {"first"}
    assert members.write(QUORUM, size_bytes) == {"second", "third"}


def test_copy_that_goes_during_a_long_handover_is_made_elsewhere(members, monkeypatch):
    monkeypatch.setattr(body_handover, "RENEW_SECONDS", 0.02)
    request, was_asked = members.request, threading.Event()

    def first_forgets_while_second_is_slow(name, method, path, **options):
        if name == "first" and path != STORE_BODY.path:
            members.stored.pop(name, None)
            was_asked.set()
        if name == "second":
            assert was_asked.wait(10)
        return request(name, method, path, **options)

    members.request = first_forgets_while_second_is_slow
    assert members.write(QUORUM) == {"second", members.own}


def test_asynchronous_part_goes_to_its_holders_at_once(members, monkeypatch):
    monkeypatch.setattr(new_bodies.bucket_consistency, "write_mode", lambda _: ASYNC)
    body = new_bodies.receive([os.urandom(50_000)])
    assert new_bodies.place(None, body) == {members.own}
    holders = set(body_holders.holder_ids(body.sha256_hex)) - {members.own}
    wait_until(lambda: members.stored.keys() == holders, seconds=10, what="the holders have it")


def test_stand_in_comes_from_a_zone_without_a_copy():
    assert choose_keepers(["a", "b", "c"], {"a": "1", "b": "1", "c": "2"}, 2) == ["a", "c"]


def test_writer_stands_in_for_a_holder_that_is_down(members):
    members.down = {"first"}
    assert members.write(QUORUM) == {"second", members.own}


def test_quorum_write_is_refused_with_one_copy(members):
    members.down = set(PEERS)
    with pytest.raises(WriteRefused, match="Nothing was stored"):
        members.write(QUORUM)


@pytest.mark.parametrize("mode", [ASYNC, QUORUM])
def test_write_is_refused_if_the_last_reported_room_is_gone(members, mode):
    members.rooms, members.full = dict.fromkeys(PEERS, Room(MIB, 2**40)), set(PEERS)
    with pytest.raises(RegionFull, match="room for 1 of 2 copies"):
        members.write(mode)


@pytest.mark.parametrize("room", [Room(MIB, 2**40), Room(0, 0)], ids=["down", "without disks"])
def test_async_write_needs_no_working_holder(members, room):
    members.rooms, members.down = dict.fromkeys(PEERS, room), set(PEERS)
    assert members.write(ASYNC) == {members.own}


@pytest.mark.parametrize(("mode", "seconds"), [(ASYNC, 0.0), (QUORUM, 0.08)])
def test_async_or_distant_writer_makes_no_further_request(members, monkeypatch, mode, seconds):
    monkeypatch.setattr(round_trips, "least_seconds_to", lambda _: seconds)
    assert (members.write(mode), members.paths) == ({members.own}, set())


def test_writer_short_of_room_makes_no_spare_copy(members):
    members.rooms[members.own] = Room(MIB, 2**40)
    assert members.write(ASYNC) == {"first", "second"}


def test_failed_sync_sends_the_body_to_others(members, monkeypatch):
    def fail(_):
        raise OSError(errno.EIO, "it fails")

    data_folder().incoming.mkdir(exist_ok=True)
    monkeypatch.setattr(os, "fsync", fail)
    assert members.write(ASYNC, 2 * MIB) == {"first", "second"}


def test_upload_goes_on_at_a_member_when_the_disk_fills_up(members, fill_disk):
    members.rooms, pieces = dict.fromkeys(PEERS[:2], NO_ROOM), [os.urandom(MIB) for _ in range(4)]

    def upload():
        yield from pieces[:2]
        fill_disk()
        yield from pieces[2:]

    assert new_bodies.receive(upload()).keepers == {"third"}
    assert members.stored == {"third": name_of(b"".join(pieces))}


def test_cut_off_upload_through_a_full_node_stores_nothing(members, fill_disk):
    def upload():
        yield bytes(2 * MIB)
        raise ConnectionResetError

    fill_disk()
    with pytest.raises(ConnectionResetError):
        new_bodies.receive(upload())
    assert not members.stored


def test_only_a_few_bodies_stay_in_memory(members):
    before = temporary_files()
    bodies = [new_bodies.receive([bytes(50_000)]) for _ in range(body_spool.IN_MEMORY_MAX + 3)]
    assert len(temporary_files() - before) == 3
    for body in bodies:
        body.discard()


def installed_body():
    body = blobs.stage([os.urandom(50_000)])
    body.install()
    return body.sha256_hex


def test_write_counts_on_no_copy_that_is_marked_or_only_in_the_table(db):
    kept, marked, gone = names = [installed_body() for _ in range(3)]
    DropMark.objects.create(sha256=marked, marked_at=clock.utcnow())
    blobs.file_path(gone).unlink()
    assert wanted_bodies.lasting_copies(names) == {kept}


@pytest.mark.parametrize(("down_for_seconds", "stays"), [(0, True), (3600, False)])
def test_unused_file_waits_for_a_node_that_failed_as_it_arrived(
    db, monkeypatch, down_for_seconds, stays
):
    name, seen_at = installed_body(), clock.utcnow() - timedelta(seconds=down_for_seconds)
    writer = SimpleNamespace(is_routable=False, last_seen=seen_at)
    monkeypatch.setattr(cluster_selectors, "registered_peers", lambda: [writer])
    collect(now=clock.now() + 86_400, grace_seconds=60)
    assert blobs.file_path(name).exists() == stays
