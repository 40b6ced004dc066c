"""Decisions about pieces that the simulation of bodies does not reach."""

from replication.bodies.core import body_steps, holdings
from replication.bodies.core.body_facts import (
    BodyState,
    MemberState,
    OwnFile,
    Place,
    RegionState,
    Step,
    Use,
)
from replication.bodies.core.node_room import UNLIMITED


def view(own, text, *, use=Use.NEEDED, leaving="", place=Place.DISK):
    """Three nodes have two disks each. The code is 2+2, and belongs on `a` and `b`."""
    held = holdings.from_row("", text)
    files = {p: OwnFile(str(n), n, place) for n, disk in enumerate(held.get(own, ())) for p in disk}
    body = BodyState(
        size_bytes=2**20,
        use=use,
        held=held,
        files=files,
        order="ab",
        requested=Step.SEND if own == leaving else None,
        slots="aabb",
    )
    members = {
        n: MemberState(zone=n, room=UNLIMITED, is_leaving=n == leaving, working_disks=2)
        for n in "abc"
    }
    devices = dict.fromkeys((0, 1), UNLIMITED)
    return body, RegionState(
        own=own, members=members, factor=2, copies=3, node_copies=2, k=2, devices=devices
    )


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
