"""Where a new body is stored, among three members that are full, far, down or hung."""

import errno
import os
import time
from dataclasses import replace

import pytest

from cluster import round_trips, transport
from cluster.core.placement import Member
from cluster.services import reachability
from replication.log.writes import new_bodies
from rs3gw.bodies.core.node_room import Room
from rs3gw.bodies.errors import TooFewHolders
from rs3gw.bodies.placing import async_writes, file_stream, placer, planners
from rs3gw.common import clock
from rs3gw.storage.disks.body_folders import data_folder
from rs3gw.storage.errors import RegionFull
from tests.helpers.servers import patience
from tests.integration.replication.placing.members import (
    ASYNC,
    MIB,
    PEERS,
    QUORUM,
    eventually,
    in_chunks,
    name_of,
    receive,
)

NO_ROOM = Room(0, 2**40)
each_kind = pytest.mark.parametrize(
    ("size_bytes", "is_signed"),
    [(50_000, False), (5 * MIB, False), (5 * MIB, True)],
    ids=["in memory", "spooled", "streamed"],
)


@each_kind
def test_node_that_is_no_holder_keeps_no_file(members, size_bytes, is_signed):
    assert members.write(QUORUM, size_bytes, is_signed=is_signed) == {"first", "second"}


@each_kind
@pytest.mark.parametrize("state", ["full", "down", "hung"])
def test_next_member_stands_in_for_a_holder(members, short_waits, state, size_bytes, is_signed):
    getattr(members, state).add("first")
    assert members.write(QUORUM, size_bytes, is_signed=is_signed) == {"second", "third"}


def test_later_writes_do_not_wait_for_a_hung_member(members, short_waits):
    members.hung = {"first"}
    assert [members.write(QUORUM) for _ in range(3)] == [{"second", "third"}] * 3
    assert members.asked["first"] == 1


def test_hung_member_is_avoided_until_it_answers_a_heartbeat(members, short_waits, monkeypatch):
    members.hung = {"first"}
    monkeypatch.setattr(planners, "OVERDUE_KEPT_SECONDS", 0.0)
    monkeypatch.setattr(reachability, "has_missed_heartbeat", lambda name: name in members.hung)
    assert [members.write(QUORUM) for _ in range(3)] == [{"second", "third"}] * 3
    assert members.asked["first"] == 1

    members.hung = set()
    assert members.write(QUORUM) == {"first", "second"}


def test_members_that_were_slow_before_get_no_more_than_the_timeout(
    members, short_waits, monkeypatch
):
    # A member that is the last to answer for many segments has a patience far below zero.
    monkeypatch.setattr(file_stream, "OVERDUE_SECONDS", -600.0)
    ended_requests = []

    def hang(name, *_, **__):
        members.wake.wait(20)
        ended_requests.append(name)
        raise transport.PeerUnreachable

    members.request = hang
    with pytest.raises(TooFewHolders):
        members.write(QUORUM)
    assert ended_requests == []


def test_stand_in_comes_from_a_zone_without_a_copy(members):
    zones = {"first": "x", "second": "y", "third": "y", members.own: "x"}
    members.plan = replace(members.plan, members=tuple(Member(n, 1, z) for n, z in zones.items()))
    for members.down in ({"first"}, {"second"}):
        for _ in range(8):
            body = receive([os.urandom(50_000)])
            body.install()
            assert {zones[name] for name in body.stored} == {"x", "y"}


def test_copy_that_goes_while_another_member_is_slow_is_made_again(members, monkeypatch):
    monkeypatch.setattr(placer, "RENEW_SECONDS", 0.2)
    request = members.request

    def first_forgets_while_second_is_slow(name, *arguments, **options):
        if name == "second" and not members.asked[name]:
            eventually(lambda: members.files)
            members.files.clear()
            time.sleep(0.3)
        return request(name, *arguments, **options)

    members.request = first_forgets_while_second_is_slow
    assert members.write(QUORUM) == {"first", "second"}


def test_asynchronous_part_goes_to_its_holders_at_once(members, monkeypatch):
    started = []
    monkeypatch.setattr(async_writes.peer_threads, "start", lambda _, work: started.append(work))
    body = receive([members.new_data(50_000)], ASYNC)
    assert new_bodies.place(body) == {members.own}
    started.pop()()
    assert members.files_of(body.sha256_hex).keys() == {"first", "second", members.own}


def test_writer_stands_in_if_no_other_member_is_left(members):
    members.down = {"first", "third"}
    assert members.write(QUORUM) == {"second", members.own}


@each_kind
@pytest.mark.parametrize("state", ["down", "hung"])
def test_quorum_write_with_one_copy_is_refused_in_time(
    members, short_waits, state, size_bytes, is_signed
):
    getattr(members, state).update(PEERS)
    began_at = clock.monotonic()
    with pytest.raises(TooFewHolders, match="Nothing was stored"):
        members.write(QUORUM, size_bytes, is_signed=is_signed)
    assert clock.monotonic() - began_at < 5 * patience()


@each_kind
@pytest.mark.parametrize("mode", [ASYNC, QUORUM])
def test_write_is_refused_if_the_last_reported_room_is_gone(members, mode, size_bytes, is_signed):
    members.rooms, members.full = dict.fromkeys(PEERS, Room(9 * MIB, 2**40)), set(PEERS)
    with pytest.raises(RegionFull, match="room for 1 of 2 copies"):
        members.write(mode, size_bytes, is_signed=is_signed)


@pytest.mark.parametrize("room", [Room(MIB, 2**40), Room(0, 0)], ids=["down", "without disks"])
def test_async_write_needs_no_working_holder(members, room):
    members.rooms, members.down = dict.fromkeys(PEERS, room), set(PEERS)
    assert members.write(ASYNC) == {members.own}


@each_kind
def test_async_writer_asks_no_member(members, size_bytes, is_signed):
    assert members.write(ASYNC, size_bytes, is_signed=is_signed) == {members.own}
    assert not members.asked


def test_distant_holders_get_one_request_each(members, monkeypatch):
    monkeypatch.setattr(round_trips, "least_seconds_to", lambda _: 0.08)
    members.write(QUORUM)
    assert members.asked == {"first": 1, "second": 1}


def test_writer_short_of_room_makes_no_spare_copy(members):
    members.rooms[members.own] = Room(MIB, 2**40)
    assert members.write(ASYNC) == {"first", "second"}


@each_kind
def test_failed_sync_sends_the_body_to_others(members, monkeypatch, size_bytes, is_signed):
    def fail(_):
        raise OSError(errno.EIO, "it fails")

    data_folder().incoming.mkdir(exist_ok=True)
    monkeypatch.setattr(os, "fsync", fail)
    assert members.write(ASYNC, size_bytes, is_signed=is_signed) == {"first", "second"}


@pytest.mark.parametrize("mode", [ASYNC, QUORUM])
def test_upload_goes_on_at_a_member_when_the_disk_fills_up(members, fill_disk, mode):
    data = members.new_data(9 * MIB)

    def upload():
        yield from in_chunks(data)[:4]
        fill_disk()
        yield from in_chunks(data)[4:]

    body = receive(upload(), mode)
    body.install()
    assert members.own not in body.stored
    assert len(body.stored) >= 2
    assert members.read(name_of(data), len(data)) == data
