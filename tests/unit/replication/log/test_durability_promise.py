"""The promise of durability, checked against every set of nodes that could acknowledge a write."""

import re
from itertools import combinations
from pathlib import Path

import pytest

from cluster.core.config import ReplicationMode
from cluster.core.placement import Member
from replication.log.core.durability import Layout, advice, copy_rule, promise
from rs3gw.bodies.core.body_placement import Plan
from rs3gw.bodies.core.write_plans import missing_copies

QUORUM = ReplicationMode.QUORUM


def layout_of(zones, factor):
    """Each letter is a node in that zone; `-` has no zone, and a capital has weight 0."""
    members = tuple(
        Member(str(number), float(not zone.isupper()), zone.lower().strip("-"))
        for number, zone in enumerate(zones)
    )
    return Layout(members=len(members), plan=Plan(members=members), replication_factor=factor)


def is_acknowledged(layout, mode, holders):
    return not missing_copies(copy_rule(mode, layout), layout.plan.zones, holders)


def test_promise_is_what_the_manual_says():
    page = (Path(__file__).parents[4] / "docs/reference/reliability.md").read_text()
    rows = re.findall(r"\| `(\w+)`" + r" \| (\d)" * 4, page)
    assert ("quorum", "5", "3", "2", "2") in rows
    for mode, nodes, factor, keeps_data, keeps_writing in rows:
        found = promise(ReplicationMode(mode), layout_of("-" * int(nodes), int(factor)))
        assert found.nodes_without_data_loss == int(keeps_data)
        assert found.nodes_without_refusing_writes == int(keeps_writing)
        assert found.zone_without_data_loss is None


@pytest.mark.parametrize("mode", ReplicationMode)
@pytest.mark.parametrize("zones", ["-----", "aaa", "aab", "aabb", "aabbc", "aabbC", "aAbBc", "aaB"])
def test_no_promised_loss_destroys_or_refuses_a_write(mode, zones):
    for factor in range(5):
        layout = layout_of(zones, factor)
        found, zone_of = promise(mode, layout), layout.plan.zones
        nodes, storing = set(zone_of), {member.node_id for member in layout.storing}
        groups = [set(g) for size in range(len(nodes) + 1) for g in combinations(nodes, size)]
        placed = [set(layout.plan.holders(f"{shard:03x}", factor)) for shard in range(30)]
        for lost in groups:
            is_zone = len({zone_of[one] for one in lost}) == 1
            if len(lost) <= found.nodes_without_data_loss or (
                is_zone and found.zone_without_data_loss
            ):
                assert len(lost) < found.acknowledged_entries
                assert not is_acknowledged(layout, mode, lost)
                assert all(holders - lost for holders in placed)
            if len(lost) <= found.nodes_without_refusing_writes or (
                is_zone and found.zone_without_refusing_writes
            ):
                assert len(nodes - lost) >= found.acknowledged_entries
                for writer in nodes - lost:
                    assert is_acknowledged(layout, mode, {writer, *storing} - lost)


@pytest.mark.parametrize(
    ("zones", "expected"),
    [("aabbcc", (True, True)), ("aabb", (True, False)), ("aab", (False, False))],
)
def test_promise_about_a_zone(zones, expected):
    found = promise(QUORUM, layout_of(zones, 2))
    assert (found.zone_without_data_loss, found.zone_without_refusing_writes) == expected


def test_advice_names_the_factor_that_matches_the_majority():
    assert "--nodes 2" in advice(QUORUM, layout_of("-----", 2))
    assert not advice(QUORUM, layout_of("-----", 3))
