"""Room and shares on unequal disks, where no disk takes two pieces of a body."""

import pytest

from rs3gw.bodies.core import piece_room
from rs3gw.bodies.core.body_placement import NodeView
from rs3gw.bodies.core.node_room import Room
from rs3gw.bodies.core.schemes import Goal
from rs3gw.bodies.core.stored_map import StoredMap
from rs3gw.bodies.core.stored_pieces import apply_goal
from rs3gw.storage.core.disk_choice import bytes_to_move
from rs3gw.storage.core.disk_states import Disk


def plan_for(**disks):
    nodes = [NodeView(node_id=name, disks=own) for name, own in disks.items()]
    return apply_goal(Goal(disks=2), nodes, (), StoredMap(), 2)


@pytest.mark.parametrize(("large_share", "size_bytes"), [(1, 2000), (0, 1500), (0.5, 1714)])
def test_one_large_disk_adds_only_what_the_others_can_match(large_share, size_bytes):
    plan = plan_for(a=(1000, 1000, 1000, 9000))
    assert piece_room.storable_bytes(plan, plan.machines, large_share) == size_bytes


def test_small_disk_of_a_member_is_taken_to_fill_first():
    plan = plan_for(a=(1000, 1200), b=(1000, 1200), c=(1000, 1200))
    [machine] = piece_room.with_rooms(plan, {"b": Room(200, 2200)})
    assert machine.disks == (0, 200)


@pytest.mark.parametrize(("new_bytes", "given_bytes"), [(100_000, 200), (1000, 160), (100, 19)])
def test_each_disk_gives_equally_to_a_new_one_of_any_size(new_bytes, given_bytes):
    free = dict.fromkeys("abcd", 200) | {"e": new_bytes}
    disks = [Disk(id=name, path="", device=ord(name), free_bytes=n) for name, n in free.items()]
    owed = bytes_to_move(disks, dict.fromkeys("abcd", 800) | {"e": 0}, "e", each_bytes_max=800)
    assert owed == dict.fromkeys("abcd", given_bytes)
