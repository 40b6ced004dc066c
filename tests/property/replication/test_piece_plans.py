"""Which code the machines get, and where its pieces go."""

from collections import Counter
from dataclasses import replace

import pytest
from hypothesis import given
from hypothesis import strategies as st

from rs3gw.bodies.core import schemes
from rs3gw.bodies.core.body_placement import NodeView
from rs3gw.bodies.core.schemes import Goal, Machine, Scheme
from rs3gw.bodies.core.stored_map import StoredMap
from rs3gw.bodies.core.stored_pieces import apply_goal, with_plan
from tests.simulation.bodies.with_pieces.small_maps import few_shards

TB, SHARDS = 10**12, 128
TWO_DISKS = Goal(disks=2)
DISKS = st.lists(st.sampled_from((4 * TB, 4 * TB, 16 * TB)), min_size=1, max_size=5).map(tuple)
MACHINES = st.lists(st.tuples(DISKS, st.sampled_from(("", "", "x", "y"))), min_size=1, max_size=6)


@pytest.fixture(autouse=True, scope="module")
def _few_shards():
    with few_shards(SHARDS):
        yield


def equal_nodes(count, disks):
    return [NodeView(node_id=f"n{n}", disks=(TB,) * disks) for n in range(count)]


def plan_for(nodes, goal=TWO_DISKS, *, after=None, given_up=()):
    stored = with_plan(StoredMap(), after) if after else StoredMap()
    return apply_goal(goal, nodes, given_up, stored, 2)


def rows_of(plan):
    return [plan.slots(f"{shard:03x}") for shard in range(SHARDS)]


def moves(before, after):
    rows = zip(rows_of(before), rows_of(after), strict=True)
    return [(old, new) for pair in rows for old, new in zip(*pair, strict=True) if old != new]


@pytest.mark.parametrize(
    ("nodes", "disks", "goal", "code"),
    [
        (1, 3, Goal(disks=1), "2+1"),
        (1, 3, TWO_DISKS, "None"),
        (1, 5, TWO_DISKS, "2+2"),
        (1, 7, TWO_DISKS, "4+2"),
        (1, 7, Goal(), "None"),
        (2, 2, TWO_DISKS, "2+2"),
        (3, 2, TWO_DISKS, "4+2"),
        (3, 2, Goal(disks=2, copies_only=True), "None"),
        (3, 0, TWO_DISKS, "None"),
        (5, 1, Goal(nodes=2), "3+2"),
    ],
)
def test_equal_machines_get_the_cheapest_code(nodes, disks, goal, code):
    assert str(plan_for(equal_nodes(nodes, disks), goal).scheme) == code


def test_tiny_disk_brings_no_code_that_would_store_less():
    machines = (Machine("a", (TB // 10, TB, TB, TB)),)
    assert schemes.capacity_bytes(Scheme(2, 4, 4), 0, machines) == TB // 5
    assert schemes.choose(2, 0, machines) is None


@given(machines=MACHINES, disks=st.integers(0, 3), nodes=st.integers(0, 2))
def test_each_shard_survives_the_disks_nodes_and_zones_of_the_goal(machines, disks, nodes):
    views = {
        f"n{n}": NodeView(node_id=f"n{n}", disks=d, zone=z) for n, (d, z) in enumerate(machines)
    }
    goal, zones = Goal(disks=disks, nodes=nodes), {n: view.zone or n for n, view in views.items()}
    plan = plan_for(list(views.values()), goal)
    again = plan_for(list(reversed(views.values())), goal, after=plan)
    assert (again.scheme, rows_of(again)) == (plan.scheme, rows_of(plan))
    for row in set(map(tuple, rows_of(plan))) if plan.scheme else ():
        parity, lost_zones = len(row) - plan.scheme.k, min(nodes, len(set(zones.values())) - 1)
        assert parity >= disks
        assert all(count <= len(views[name].disks) for name, count in Counter(row).items())
        assert sum(n for _, n in Counter(row).most_common(nodes)) <= parity
        assert sum(n for _, n in Counter(map(zones.get, row)).most_common(lost_zones)) <= parity


@pytest.mark.parametrize("count", [3, 4, 5, 8])
def test_joining_node_moves_little_more_than_its_share(count):
    before = plan_for(equal_nodes(count, 2))
    after = plan_for(equal_nodes(count + 1, 2), after=before)
    assert len(moves(before, after)) == pytest.approx(6 * SHARDS / (count + 1), rel=0.1)


def test_failed_disk_moves_only_pieces_of_its_node_and_they_return():
    nodes = equal_nodes(4, 2)
    before = plan_for(nodes)
    during = plan_for([replace(nodes[0], disks=(TB, -TB)), *nodes[1:]], after=before)
    assert {old for old, _ in moves(before, during)} == {"n0"}
    assert max(row.count("n0") for row in rows_of(during)) == 1
    assert not moves(before, plan_for(nodes, after=during))


@pytest.mark.parametrize(("disks", "given_up"), [((TB, -TB), ()), ((), ()), ((TB, TB), ("n0",))])
def test_failure_without_a_stand_in_changes_neither_code_nor_places(disks, given_up):
    nodes = equal_nodes(3, 2)
    before = plan_for(nodes)
    after = plan_for([replace(nodes[0], disks=disks), *nodes[1:]], after=before, given_up=given_up)
    assert after.scheme == before.scheme and not moves(before, after)
