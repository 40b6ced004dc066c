"""Bodies that `Likeness` calls alike get the same decision, whatever their files and the region."""

import random
from dataclasses import replace

import pytest

from rs3gw.bodies.core import holdings
from rs3gw.bodies.core.body_facts import (
    COUNTED_PLACES,
    BodyState,
    MemberState,
    OwnFile,
    Place,
    RegionState,
    Step,
    Use,
)
from rs3gw.bodies.core.body_steps import Decision
from rs3gw.bodies.core.copy_targets import holders_of
from rs3gw.bodies.core.likeness import Likeness
from rs3gw.bodies.core.node_room import UNLIMITED, Room
from rs3gw.storage.core.pieces import WHOLE, Piece

CASES = 4000
NODES = "abcde"
DISK_BYTES = 2**24
FILES = (*[WHOLE] * 6, Piece(1, 1), Piece(2, 0), Piece(2, 1))
PLACES = (*[Place.DISK] * 4, Place.DRAINING_DISK, Place.FAILED_DISK, Place.REPLACED_DISK)
REQUESTS = (*[None] * 6, Step.FETCH, Step.CHECK, Step.SEND, Step.MOVE, Step.STAT)


def any_room(rng):
    if rng.random() < 0.5:
        return UNLIMITED
    return Room(rng.randrange(DISK_BYTES // 16, DISK_BYTES // 4), DISK_BYTES)


def any_region(rng):
    members = {
        name: MemberState(
            zone=rng.choice("xyz"),
            room=any_room(rng),
            is_up=name == "a" or rng.random() < 0.9,
            is_known=rng.random() < 0.9,
            is_leaving=rng.random() < 0.05,
            is_under_maintenance=rng.random() < 0.05,
            working_disks=rng.randint(0, 3),
        )
        for name in NODES
    }
    region = RegionState(own="a", members=members, factor=rng.randint(0, 3))
    if rng.random() < 0.4:
        return region
    return replace(
        region,
        copies=rng.randint(max(1, region.factor), 4),
        node_copies=rng.randint(1, 2),
        k=rng.randint(1, 2),
        devices={device: any_room(rng) for device in range(3)},
    )


def any_body(rng):
    files = {}
    for piece in rng.sample(FILES, rng.randint(0, 2)):
        device = rng.randrange(3)
        files[piece] = OwnFile(str(device), device, rng.choice(PLACES))
    devices = {
        name: {piece: rng.randrange(3) for piece in rng.sample(FILES, rng.randint(0, 2))}
        for name in NODES
    }
    devices["a"] = {
        piece: one.device for piece, one in files.items() if one.place in COUNTED_PLACES
    }
    return BodyState(
        size_bytes=any_size(rng),
        use=rng.choice((*[Use.NEEDED] * 6, Use.KEPT, Use.UNUSED)),
        held={name: holdings.holding_of(own) for name, own in devices.items() if own},
        files=files,
        order=rng.sample(NODES, len(NODES)),
        is_small=rng.random() < 0.05,
        was_protected=rng.random() < 0.5,
        requested=rng.choice(REQUESTS),
        requested_disk=str(rng.randrange(3)),
    )


def any_size(rng):
    return int(2 ** rng.uniform(10, 22))


def with_other_size_and_order(body, region, rng):
    holders = list(holders_of(body, region))
    stand_ins = list(body.order[len(holders) :])
    rng.shuffle(holders)
    rng.shuffle(stand_ins)
    return replace(body, size_bytes=any_size(rng), order=holders + stand_ins)


def outcome(body, region):
    """Return everything that the census reads from a decision."""
    decision = Decision(body, region)
    wanted = decision.wanted
    return (
        (decision.step, decision.step_with_mark(), decision.disk_for(decision.step)),
        (decision.is_settled, decision.has_right_count, decision.is_left_to_another),
        (wanted.is_plain, wanted.is_protected, wanted.is_stopgap, wanted.copy_count),
        (wanted.files, decision.to_make, decision.spare, decision.to_move),
    )


def compare_alike_bodies(likeness_class):
    """Compare the decisions on random pairs of alike bodies; return the steps that they took."""
    steps = set()
    for seed in range(CASES):
        rng = random.Random(seed)
        region, first = any_region(rng), any_body(rng)
        pair = first, with_other_size_and_order(first, region, rng)
        likeness = likeness_class(region)
        one, other = (likeness.of(body.size_bytes, holders_of(body, region)) for body in pair)
        if one is not None and one == other:
            assert outcome(pair[0], region) == outcome(pair[1], region), f"differs: seed {seed}"
            steps.add(Decision(first, region).step)
    return steps


def test_alike_bodies_get_the_same_decision():
    assert compare_alike_bodies(Likeness) == set(Step)


class IgnoresRoom(Likeness):
    def of(self, size_bytes, holders):
        return super().of(0, holders)


class IgnoresOwnDevices(Likeness):
    def __init__(self, region):
        super().__init__(replace(region, devices={}))


class IgnoresOrderOfHolders(Likeness):
    def of(self, size_bytes, holders):
        return super().of(size_bytes, sorted(holders))


@pytest.mark.parametrize("faulty", [IgnoresRoom, IgnoresOwnDevices, IgnoresOrderOfHolders])
def test_comparison_finds_a_likeness_that_leaves_out_too_much(faulty):
    with pytest.raises(AssertionError, match="differs"):
        compare_alike_bodies(faulty)
