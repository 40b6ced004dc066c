"""A region that codes its bodies stores a new one as pieces, or as copies after a failure."""

import os

import pytest

from rs3gw.bodies.core.node_room import Room
from rs3gw.bodies.placing import async_writes, planners
from rs3gw.storage.core.pieces import WHOLE
from rs3gw.storage.errors import RegionFull, StorageError
from tests.integration.replication.placing.members import (
    ASYNC,
    MIB,
    PEERS,
    QUORUM,
    in_chunks,
    name_of,
    receive,
)

each_size = pytest.mark.parametrize("size_bytes", [MIB, 7 * MIB + 1])


def store(data, mode=QUORUM, **options):
    receive(in_chunks(data), mode, **options).install()
    return name_of(data)


def codes_of(members, sha256):
    return {name: [piece.k for piece in own] for name, own in members.files_of(sha256).items()}


def survives_any_node(members, data):
    nodes = members.files_of(name_of(data))
    return all(members.read(name_of(data), len(data), [node]) == data for node in nodes)


@each_size
@pytest.mark.parametrize("known", ["nothing", "size", "hash"])
def test_each_node_gets_its_piece_and_no_more(coding, size_bytes, known):
    data = os.urandom(size_bytes)
    declared = name_of(data) if known == "hash" else ""
    name = store(data, expected_bytes=size_bytes * (known != "nothing"), expected_sha256=declared)

    assert codes_of(coding, name) == {node: [3] for node in (coding.own, *PEERS)}
    assert survives_any_node(coding, data)
    assert max(coding.received_bytes.values()) < 0.34 * size_bytes


@each_size
@pytest.mark.parametrize("state", ["down", "hung"])
def test_copies_are_stored_while_a_node_is_away(coding, short_waits, size_bytes, state):
    getattr(coding, state).add("first")
    data = os.urandom(size_bytes)
    files = coding.files_of(store(data, expected_bytes=size_bytes))

    assert sum(WHOLE in own for own in files.values()) == 2
    assert survives_any_node(coding, data)


@pytest.mark.parametrize("state", ["down", "hung"])
def test_write_outlasts_a_node_that_fails_midway(coding, short_waits, state):
    data = os.urandom(9 * MIB)

    def upload():
        yield from in_chunks(data)[:4]
        getattr(coding, state).add("first")
        yield from in_chunks(data)[4:]

    receive(upload(), expected_bytes=len(data)).install()
    assert survives_any_node(coding, data)


def test_upload_that_loses_too_many_pieces_is_refused(coding):
    data = os.urandom(9 * MIB)

    def upload():
        yield from in_chunks(data)[:4]
        coding.down = {"first", "second"}
        yield from in_chunks(data)[4:]

    with pytest.raises(StorageError) as refusal:
        receive(upload(), expected_bytes=len(data)).install()
    assert refusal.value.retryable


@each_size
@pytest.mark.parametrize("mode", [ASYNC, QUORUM])
def test_body_without_room_for_all_its_pieces_is_refused(coding, mode, size_bytes):
    coding.rooms["first"], coding.full = Room(9 * MIB, 2**40), {"first"}
    with pytest.raises(RegionFull):
        store(os.urandom(size_bytes), mode, expected_bytes=size_bytes)


@each_size
def test_async_write_stays_here_until_its_lane_spreads_it(coding, monkeypatch, size_bytes):
    data = os.urandom(size_bytes)
    name = store(data, ASYNC, expected_bytes=size_bytes)
    assert (codes_of(coding, name), coding.asked) == ({coding.own: [1]}, {})

    monkeypatch.setattr(async_writes.peer_threads, "start", lambda _, work: work())
    need = planners.need_without_client(is_accepted=True, copies=2)
    async_writes.start_spreading((name, size_bytes), need)
    assert coding.read(name, size_bytes, without=[coding.own]) == data


def test_equal_bodies_that_arrive_at_once_share_their_pieces(coding):
    data = os.urandom(7 * MIB)
    for body in [receive(in_chunks(data), expected_bytes=len(data)) for _ in range(3)]:
        body.install()

    assert codes_of(coding, name_of(data)) == {node: [3] for node in (coding.own, *PEERS)}
    assert survives_any_node(coding, data)
