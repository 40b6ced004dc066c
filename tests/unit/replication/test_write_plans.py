"""Which files a write stores on which nodes, and when they are enough."""

from dataclasses import replace
from functools import cache

import pytest

from rs3gw.bodies.core import file_sets
from rs3gw.bodies.core.body_placement import NodeView, make_plan
from rs3gw.bodies.core.file_sets import as_held
from rs3gw.bodies.core.schemes import Goal
from rs3gw.bodies.core.stored_map import StoredMap
from rs3gw.bodies.core.stored_pieces import apply_goal
from rs3gw.bodies.core.write_plans import (
    CopyRule,
    NoRoom,
    Obstacles,
    WritePlanner,
    data_piece_count_for,
)
from rs3gw.storage.core.pieces import WHOLE

MIB, NAME = 2**20, "ab" * 32


@cache
def plan_of(nodes, disks, goal):
    views = [NodeView(node_id=name, disks=(2**40,) * disks) for name in nodes]
    plan = make_plan(views, now=0.0, rebuild_after_seconds=1.0)
    return replace(plan, protection=goal and apply_goal(goal, views, (), StoredMap(), 2))


def planner_for(nodes, disks=1, goal=None, *, factor=2, size_bytes=MIB, **obstacles):
    plan = plan_of(nodes, disks, goal)
    return WritePlanner(
        plan=plan,
        own=nodes[0],
        name=NAME,
        size_bytes=size_bytes,
        k=data_piece_count_for(plan, size_bytes),
        factor=plan.protection.factor if plan.protection else factor,
        rule=CopyRule(min(2, len(nodes))),
        obstacles=Obstacles(**obstacles),
    )


def codes(files):
    return sorted(piece.k for own in files.values() for piece in own)


@pytest.mark.parametrize(
    ("down", "factor", "expected"),
    [("", 2, "01"), ("0", 2, "12"), ("1", 2, "02"), ("01", 2, "23"), ("0", 0, "123")],
)
def test_next_member_in_order_replaces_a_holder_that_is_down(down, factor, expected):
    order = plan_of("abcd", 1, None).holders(NAME, 0)
    planner = planner_for("abcd", factor=factor, down={order[int(n)] for n in down})
    assert planner.next_files({}) == {order[int(n)]: [WHOLE] for n in expected}


@pytest.mark.parametrize(
    ("nodes", "disks", "goal", "size_bytes", "expected"),
    [
        ("a", 4, Goal(disks=2), MIB, [2] * 4),
        ("a", 4, Goal(disks=2), 50_000, [1] * 3),
        ("abc", 2, Goal(disks=2, nodes=1), MIB, [4] * 6),
        ("abc", 2, Goal(disks=2, nodes=1), 50_000, [1] * 3),
    ],
)
def test_healthy_region_stores_the_final_form_in_one_round(
    nodes, disks, goal, size_bytes, expected
):
    planner = planner_for(nodes, disks, goal, size_bytes=size_bytes)
    files = planner.next_files({})
    assert codes(files) == expected
    assert not planner.is_safe({})
    assert planner.is_safe(as_held(files))
    assert not planner.next_files(as_held(files))


def test_dead_node_means_copies_and_a_full_one_a_refusal():
    region = "abc", 2, Goal(disks=2, nodes=1)
    assert codes(planner_for(*region, down={"c"}).next_files({})) == [1] * 3
    with pytest.raises(NoRoom):
        planner_for(*region, free_bytes={"c": 0}).next_files({})


def test_body_that_an_object_has_already_is_not_refused():
    planner = planner_for("abc", 2, Goal(disks=2, nodes=1), free_bytes={"c": 0})
    assert codes(replace(planner, is_accepted=True).next_files({})) == [1] * 3


@pytest.mark.parametrize("full", "abcdef")
def test_node_with_room_stands_in_for_the_piece_of_a_full_one(full):
    files = planner_for("abcdef", 1, Goal(nodes=1), free_bytes={full: 0}).next_files({})
    assert codes(files) == [4] * 5
    assert full not in files
    assert file_sets.domains_to_lose(files) == 2


def test_pieces_that_survive_no_failure_are_not_safe():
    planner = planner_for("abc", 2, Goal(disks=2, nodes=1))
    stored = as_held(planner.next_files({}))
    del stored["c"]
    assert not planner.is_safe(stored)


def test_write_waits_only_for_nodes_that_it_cannot_do_without():
    planner = planner_for("abc")
    assert planner.can_do_without("b", {})
    assert not planner.can_do_without("bc", {})
