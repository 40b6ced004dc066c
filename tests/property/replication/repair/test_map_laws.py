"""The map fills unequal nodes evenly, keeps zones, and changes little."""

import json
import random
from collections import Counter
from dataclasses import replace

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from cluster.core.placement import SHARDS, Member, holders
from rs3gw.bodies.core.body_placement import NodeView, Weighing, make_plan
from rs3gw.bodies.core.node_room import UNLIMITED, Room
from rs3gw.bodies.core.region_room import writable_bytes
from rs3gw.bodies.core.slot_shares import slot_shares
from rs3gw.bodies.core.stored_map import TERABYTE, StoredMap, apply_map, with_plan
from rs3gw.common import json_codec

HASHES = [f"{shard:03x}" for shard in range(SHARDS)]
SIZES = st.lists(st.sampled_from([24, 48, 96, 144]), min_size=5, max_size=8)
FEW = settings(max_examples=12, deadline=None)


def nodes_of(sizes, zones=None):
    return [
        NodeView(node_id=f"n{n}", size_bytes=size * TERABYTE, zone=zones[n] if zones else "")
        for n, size in enumerate(sizes)
    ]


def step(nodes, stored=None, factor=2):
    """Return the plan, and the map as another node gets it; that node must have the same plan."""
    ranked, stored = make_plan(nodes, now=100, rebuild_after_seconds=10), stored or StoredMap()
    plan = apply_map(ranked, nodes, stored, factor)
    sent = json.dumps(json_codec.encode(with_plan(stored, plan, nodes)))
    arrived = json_codec.decode(StoredMap, json.loads(sent))
    again = apply_map(ranked, nodes[::-1], arrived, factor)
    assert again.key() == plan.key()
    assert with_plan(arrived, again, nodes) == arrived
    return plan, arrived


def slots(plan):
    return Counter(name for row in plan.shard_map.rows for name in row if name)


def copied(before, after):
    rows = zip(before.shard_map.rows, after.shard_map.rows, strict=True)
    return sum(len(set(new) - {"", *old}) for old, new in rows)


@pytest.mark.parametrize("sizes", [(48, 48, 48, 144), (48, 48, 96, 96, 192), (192, 96, 48, 48, 96)])
def test_unequal_nodes_are_full_together(sizes):
    nodes, stored = nodes_of(sizes), None
    for count in range(1, len(nodes) + 1):
        grown, stored = step(nodes[:count], stored)
    for plan in (grown, step(nodes)[0]):
        fitting = min(size * SHARDS / slots(plan)[f"n{n}"] for n, size in enumerate(sizes))
        assert fitting >= 0.99 * sum(sizes) / 2


@FEW
@given(SIZES, st.integers(1, 3))
def test_change_copies_little_more_than_the_shares_demand(sizes, factor):
    nodes = nodes_of(sizes)
    before, stored = step(nodes[:-1], factor=factor)
    for members, copies in ((nodes, factor), (nodes[1:], factor), (nodes[1:], factor + 1)):
        after, stored = step(members, stored, copies)
        assert copied(before, after) <= 1.25 * (slots(after) - slots(before)).total()
        before = after


@FEW
@given(SIZES, st.lists(st.sampled_from(["", *"abc"]), min_size=8, max_size=8), st.integers(2, 4))
def test_every_shard_has_all_copies_in_as_many_zones_as_possible(sizes, zones, factor):
    nodes, stored = nodes_of(sizes, zones), None
    for members in (nodes[:5], nodes[2:], nodes_of(sizes, zones[::-1])):
        plan, stored = step(members, stored, factor)
        zone_of = {member.node_id: member.failure_domain for member in plan.members}
        copies = min(factor, len(members))
        spread = sorted(Counter(map(zone_of.get, holders("000", plan.members, factor))).values())
        for row in set(plan.shard_map.rows):
            assert sorted(Counter(zone_of[name] for name in set(row) - {""}).values()) == spread
        shares = slot_shares(plan.members, copies)
        assert all(count <= 1.01 * shares[name] for name, count in slots(plan).items())
        for sha256 in HASHES[:20]:
            assert plan.holders(sha256, 0)[:factor] == plan.holders(sha256, factor)
            assert sorted(plan.holders(sha256, 0)) == sorted(zone_of)


@pytest.mark.parametrize("absence", [{"is_leaving": True}, {"failed_since": 0.0}])
def test_returning_node_gets_its_own_slots_back(absence):
    nodes = nodes_of([48, 48, 96, 96, 96])
    before, stored = step(nodes)
    without, stored = step([replace(nodes[0], **absence), *nodes[1:]], stored)
    assert copied(before, without) == slots(before)["n0"]
    assert step(nodes, stored)[0].key() == before.key()
    removed, stored = step(nodes[1:], stored)
    assert (removed.key(), stored.former) == (without.key(), {})


def test_lower_factor_copies_nothing():
    before, stored = step(nodes_of([48] * 5), factor=3)
    assert copied(before, step(nodes_of([48] * 5), stored)[0]) == 0


def test_map_is_the_same_in_every_process_and_python_version():
    assert step(nodes_of([48, 48, 96, 96, 192], "aabbc"))[0].shard_map.digest == "fd8e6c55e1f8b971"


def test_upgraded_region_keeps_its_placement():
    nodes = [*nodes_of([48, 48, 144]), NodeView(node_id="x", weight=2, weighing=Weighing.FIXED)]
    plan, _ = step(nodes, StoredMap(is_by_size=False))
    members = [Member(node.node_id, node.weight) for node in nodes]
    assert all(plan.holders(sha256, 0) == holders(sha256, members, 0) for sha256 in HASHES)


@pytest.mark.parametrize(
    ("other", "weights"),
    [
        ({"weighing": Weighing.FIXED, "weight": 0.25, "size_bytes": 9}, [0.5, 1.5, 0.25]),
        ({"weighing": Weighing.TERABYTES, "weight": 8, "size_bytes": 8 * TERABYTE}, [2, 6, 8]),
        ({"size_bytes": 0}, [0.5, 1.5, 1]),
    ],
)
def test_weights_mix_with_sizes(other, weights):
    plan, _ = step([*nodes_of([2, 6]), NodeView(node_id="x", **other)])
    assert [member.weight for member in plan.members] == weights


@FEW
@given(st.lists(st.integers(0, 4), min_size=5, max_size=5), st.booleans())
def test_writable_bytes_are_what_clients_then_write(thousands, is_by_size):
    plan, _ = step(nodes_of([48, 48, 96, 96, 192]), StoredMap(is_by_size=is_by_size))
    free = {f"n{n}": 1000 * count for n, count in enumerate(thousands)}
    promised = writable_bytes(plan, {name: Room(one, 4000) for name, one in free.items()}, 2)
    rng, written = random.Random(0), 0
    while len(takers := [n for n in plan.holders(rng.choice(HASHES), 0) if free[n]][:2]) == 2:
        free |= {name: free[name] - 1 for name in takers}
        written += 1
    assert promised == pytest.approx(written, rel=0.06)


def test_writable_bytes_of_equal_and_unlimited_space():
    plan, _ = step(nodes_of([48] * 3))
    rooms = dict.fromkeys(["n0", "n1", "n2"], Room(1000, 2000))
    assert writable_bytes(plan, rooms, 2) == pytest.approx(1500, rel=0.05)
    assert writable_bytes(plan, rooms | {"n0": UNLIMITED, "n1": UNLIMITED}, 2) is None
