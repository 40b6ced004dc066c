"""Decisions about pieces that the simulation of bodies does not reach."""

from rs3gw.bodies.core import body_steps, holdings
from rs3gw.bodies.core.body_facts import (
    BodyState,
    MemberState,
    OwnFile,
    Place,
    RegionState,
    Step,
    Use,
)
from rs3gw.bodies.core.node_room import UNLIMITED, Room
from rs3gw.storage.core.pieces import Piece


def view(own, text, *, use=Use.NEEDED, leaving="", place=Place.DISK, full=""):
    """Three nodes have two disks each. The code is 2+2, and belongs on `a` and `b`."""
    held = holdings.from_row("", text)
    files = {p: OwnFile(str(n), n, place) for n, disk in enumerate(held.get(own, ())) for p in disk}
    body = BodyState(
        size_bytes=2**20,
        use=use,
        held=held,
        files=files,
        order=[node for node in "abc" if node != leaving],
        requested=Step.SEND if own == leaving else None,
        slots="aabb",
    )
    rooms = {n: Room(0, 2**30) if n in full else UNLIMITED for n in "abc"}
    members = {
        n: MemberState(zone=n, room=rooms[n], is_leaving=n == leaving, working_disks=2)
        for n in "abc"
    }
    devices = dict.fromkeys((0, 1), rooms[own])
    return body, RegionState(
        own=own,
        members=members,
        factor=2,
        copies=3,
        node_copies=2,
        k=2,
        devices=devices,
    )


def decision(*words, **options):
    return body_steps.Decision(*view(*words, **options))


def test_pieces_may_have_any_numbers():
    held = "a=2.1,2.3 b=2.0,2.2"
    assert all(decision(own, held).step is Step.KEEP for own in "abc")


def test_node_with_room_stands_in_for_a_full_one():
    assert decision("c", "a=2.0,2.1 b=2.2", full="b").to_make == [Piece(2, 3)]
    assert decision("c", "a=2.0,2.1 b=2.2").step is Step.WATCH
    waiting = decision("c", "a=2.0,2.1 b=2.2 c=2.3", full="b")
    assert (waiting.spare, waiting.is_settled, waiting.has_right_count) == ([], False, True)


def test_node_does_not_stand_in_where_its_failure_would_lose_the_body():
    assert not decision("a", "a=2.0,2.1 b=2.2", full="bc").to_make


def test_piece_goes_home_when_its_node_has_room_again():
    assert decision("b", "a=2.0,2.1 b=2.2 c=2.3").to_make == [Piece(2, 3)]
    assert decision("c", "a=2.0,2.1 b=2.2 c=2.3").step is Step.WAIT
    assert decision("c", "a=2.0,2.1 b=2.2,2.3 c=2.3").step is Step.DROP


def test_first_node_codes_copies_for_all():
    first, second = (decision(own, "a=1.0 b=1.0 c=1.0") for own in "ab")
    assert first.to_make_for_others == {"b": [Piece(2, 2), Piece(2, 3)]}
    assert (first.is_left_to_another, second.is_left_to_another) == (False, True)


def test_first_node_with_a_copy_reads_the_pieces_back():
    held = "a=2.0,2.1 b=1.0+2.2,2.3 c=1.0"
    first, second = (decision(own, held) for own in "bc")
    assert first.step is second.step is Step.DROP
    assert (first.is_left_to_another, second.is_left_to_another) == (False, True)


def test_kept_body_moves_only_from_a_leaving_node():
    held = "a=2.0,2.1 c=2.2,2.3"
    assert body_steps.decide(*view("b", held, use=Use.KEPT)) is Step.KEEP
    assert body_steps.decide(*view("b", held, use=Use.KEPT, leaving="c")) is Step.FETCH


def test_last_piece_delays_a_leave_only_if_an_object_needs_it():
    assert body_steps.decide(*view("c", "c=2.2", leaving="c")) is Step.SEND
    assert body_steps.decide(*view("c", "c=2.2", use=Use.KEPT, leaving="c")) is Step.WATCH


def test_piece_that_cannot_leave_a_draining_disk_is_looked_at_again():
    held = "a=2.0,2.1 b=2.2,2.3"
    assert body_steps.Decision(*view("a", held)).is_settled
    assert not body_steps.Decision(*view("a", held, place=Place.DRAINING_DISK)).is_settled


def test_drain_does_not_wait_for_the_delete_of_an_unused_piece():
    assert body_steps.decide(*view("a", "a=2.0", use=Use.UNUSED)) is Step.DELETE
    draining = view("a", "a=2.0", use=Use.UNUSED, place=Place.DRAINING_DISK)
    assert body_steps.decide(*draining) is Step.MOVE
