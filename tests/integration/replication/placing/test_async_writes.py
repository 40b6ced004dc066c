"""What a lane brings a member before the event of an `async` write."""

import time

import pytest

from cluster import transport
from rs3gw.bodies import copy_counts
from rs3gw.bodies.core.node_room import Room
from rs3gw.bodies.errors import TransferInterrupted
from rs3gw.bodies.placing import async_writes, member_files
from rs3gw.storage.core.file_segments import SEGMENT_BYTES
from rs3gw.storage.disks import blobs
from tests.integration.replication.placing.members import (
    ASYNC,
    MIB,
    PEERS,
    eventually,
    in_chunks,
    name_of,
    receive,
)

each_size = pytest.mark.parametrize("size_bytes", [50_000, 7 * MIB])


def written(members, size_bytes):
    """Return a body that only this node has. Its holders are `first` and `second`."""
    data = members.new_data(size_bytes)
    receive(in_chunks(data), ASYNC, expected_bytes=len(data)).install()
    assert members.files_of(name_of(data)).keys() == {members.own}
    return name_of(data), len(data)


def bring(name, *bodies, paced=iter):
    return async_writes.store_before_events(name, bodies, paced, on_wait=bool)


@each_size
def test_holders_get_their_copies_and_another_member_is_not_asked(members, size_bytes):
    body = written(members, size_bytes)
    for count, name in enumerate(PEERS[:2], 1):
        assert bring(name, body, body)
        assert members.received_bytes == dict.fromkeys(PEERS[:count], body[1])
    assert bring("third", body) and not members.asked["third"]
    assert name_of(members.read(*body, without=[members.own])) == body[0]


@each_size
def test_copy_of_an_object_sends_no_bytes_again(members, size_bytes, monkeypatch):
    body = written(members, size_bytes)
    bring("first", body)
    monkeypatch.setattr(copy_counts, "nodes_with", lambda _: {body[0]: frozenset(["first"])})
    assert bring("first", body) and members.received_bytes["first"] == body[1]


def test_medium_bodies_share_requests(members):
    bodies = [written(members, 40_000) for _ in range(70)]
    assert bring("first", *bodies) and members.asked["first"] == 2
    assert all("first" in members.files_of(name) for name, _ in bodies)


def test_event_waits_for_a_holder_that_is_down(members):
    body, members.down = written(members, 50_000), {"first"}
    with pytest.raises(transport.PeerUnreachable):
        bring("first", body)
    assert bring("second", body)
    assert members.files_of(body[0]).keys() == {members.own, "second"}


def test_holder_that_is_known_to_be_full_takes_the_event_alone(members):
    body = written(members, 50_000)
    members.rooms["first"] = Room(0, 2**40)
    assert bring("first", body) and not members.asked["first"]


@each_size
def test_holder_that_refuses_its_copy_decides_about_the_event(members, size_bytes):
    body, members.full = written(members, size_bytes), {"first"}
    assert not bring("first", body)


def test_copy_goes_on_where_the_line_was_cut(members, monkeypatch):
    monkeypatch.setattr(member_files, "RESEND_PAUSE_SECONDS", 0.01)
    body, request, cuts = written(members, 7 * MIB), members.request, [1, 2, 3]

    def cut_in_the_middle(name, *arguments, **options):
        if members.received_bytes[name] > SEGMENT_BYTES and cuts and cuts.pop():
            raise transport.PeerUnreachable
        return request(name, *arguments, **options)

    members.request = cut_in_the_middle
    assert bring("first", body)
    assert (cuts, members.received_bytes["first"]) == ([], body[1])


def test_narrow_line_is_waited_for(members, short_waits, settings):
    settings.RS3GW_WRITE_TIMEOUT_SECONDS = 0.1
    body, request = written(members, 2 * MIB), members.request
    members.request = lambda *words, **options: time.sleep(0.6) or request(*words, **options)
    assert bring("first", body)


def test_pause_of_the_lane_ends_the_copy_and_leaves_no_file(members):
    def paused_after_a_while(chunks):
        for number, chunk in enumerate(chunks):
            if number == 10:
                raise TransferInterrupted
            yield chunk

    with pytest.raises(TransferInterrupted):
        bring("first", written(members, 7 * MIB), paced=paused_after_a_while)
    eventually(lambda: not members.temporary and not members.files)


def test_copy_that_this_node_has_dropped_comes_from_the_other_holder(members):
    body = written(members, 50_000)
    bring("second", body)
    own = blobs.file_path(body[0])
    own.unlink()
    blobs.confirmed_size(body[0])
    assert bring("first", body)
    assert members.files_of(body[0]).keys() == {"first", "second"}


@each_size
def test_damaged_copy_is_not_passed_on(members, size_bytes):
    body = written(members, size_bytes)
    with blobs.file_path(body[0]).open("r+b") as file:
        file.seek(size_bytes - 10)
        file.write(b"not written by the client"[:10])
    assert not bring("first", body)
    assert not members.files


def test_first_lane_stores_the_pieces_of_all_members(coding):
    body = written(coding, MIB)
    assert bring("third", body)
    received = coding.received_bytes.copy()
    assert bring("first", body) and coding.received_bytes == received
    assert name_of(coding.read(*body, without=[coding.own])) == body[0]
