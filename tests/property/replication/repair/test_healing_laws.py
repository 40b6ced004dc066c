"""Laws of placement: it gives up only a few members, and moves only what it must."""

from hypothesis import given
from hypothesis import strategies as st

from cluster.core.placement import SHARDS
from rs3gw.bodies.core.body_placement import (
    Load,
    NodeView,
    load_by_member,
    make_plan,
    planned_moves,
    violations,
    without_member,
)

HOUR = 3600.0


@st.composite
def regions(draw):
    count = draw(st.integers(2, 9))
    zones = st.sampled_from(["", "a", "b", "c"])
    return [
        NodeView(
            node_id=f"n{number}",
            weight=draw(st.sampled_from([0.0, 0.5, 1.0, 2.0])),
            zone=draw(zones),
            is_leaving=draw(st.booleans()),
            failed_since=draw(st.none() | st.floats(0, 3 * HOUR)),
        )
        for number in range(count)
    ]


@given(regions(), st.floats(0, 4 * HOUR))
def test_placement_excludes_at_most_half_of_members_as_failed(nodes, now):
    plan = make_plan(nodes, now=now, rebuild_after_seconds=1800)
    assert 2 * len(plan.given_up) <= len(nodes)
    failed = {node.node_id: node.failed_since for node in nodes if node.failed_since is not None}
    for name in plan.given_up:
        assert now - failed[name] >= 1800


@given(st.floats(0, 4 * HOUR), st.integers(1, 3))
def test_placement_excludes_no_member_when_over_a_third_fail_at_once(now, count):
    alive = [NodeView(node_id=f"alive-{number}") for number in range(2 * count - 1)]
    failed = [NodeView(node_id=f"failed-{number}", failed_since=0.0) for number in range(count)]
    plan = make_plan([*alive, *failed], now=now, rebuild_after_seconds=1800)
    assert plan.given_up == ()
    assert plan.withheld


@given(regions(), st.integers(0, 4))
def test_rebalancing_moves_every_shard_to_its_new_holders(nodes, factor):
    before = make_plan(nodes, now=0.0, rebuild_after_seconds=HOUR)
    after = without_member(before, nodes[0].node_id)
    shards = {shard: Load(1, 10) for shard in range(0, SHARDS, 64)}
    held, wanted = load_by_member(shards, before, factor), load_by_member(shards, after, factor)
    for node_id, load in wanted.items():
        gained = sum(m.load.bodies for m in planned_moves(shards, before, after, factor)
                     if m.taker == node_id)  # fmt: skip
        if any(held[name].bodies for name in held):
            assert held[node_id].bodies + gained >= load.bodies
    assert nodes[0].node_id not in wanted


@given(regions(), st.integers(0, 4))
def test_unchanged_placement_moves_no_shards(nodes, factor):
    plan = make_plan(nodes, now=0.0, rebuild_after_seconds=HOUR)
    assert planned_moves({1: Load(1, 1)}, plan, plan, factor) == []


@given(regions(), st.integers(1, 4))
def test_placement_violations_are_always_reported(nodes, factor):
    plan = make_plan(nodes, now=0.0, rebuild_after_seconds=HOUR)
    zones = {member.node_id: member.zone or member.node_id for member in plan.members}
    is_broken = False
    for shard in range(0, SHARDS, 256):
        chosen = plan.holders(f"{shard:03x}", factor)
        is_broken |= len(chosen) < factor or len({zones[name] for name in chosen}) < len(chosen)
    assert bool(violations(plan, factor)) >= is_broken


@given(regions())
def test_plan_key_changes_exactly_if_a_member_with_weight_goes(nodes):
    plan = make_plan(nodes, now=0.0, rebuild_after_seconds=HOUR)
    for member in plan.members:
        assert (without_member(plan, member.node_id).key() != plan.key()) == bool(member.weight)
