"""Which members keep a body."""

import hashlib

from cluster.core.placement import SHARDS, Member, holders, shard_of

BODY = hashlib.sha256(b"body").hexdigest()
FIVE = [Member(f"node-{number}") for number in range(5)]


def test_placement_is_independent_of_member_order():
    assert holders(BODY, FIVE, 3) == holders(BODY, FIVE[::-1], 3)


def test_replication_factor_zero_selects_all_members():
    assert sorted(holders(BODY, FIVE, 0)) == [member.node_id for member in FIVE]


def test_no_more_holders_than_members():
    assert len(holders(BODY, FIVE[:2], 3)) == 2
    assert holders(BODY, [], 3) == []


def test_higher_replication_factor_extends_holder_list():
    assert holders(BODY, FIVE, 4)[:2] == holders(BODY, FIVE, 2)


def test_member_with_weight_zero_gets_no_bodies():
    members = [Member("full", 0.0), Member("empty")]

    assert holders(BODY, members, 2) == ["empty"]


def test_shard_is_leading_bits_of_hash():
    assert shard_of("000" + "f" * 61) == 0
    assert shard_of("f" * 64) == SHARDS - 1


def test_placement_is_stable_across_releases():
    assert holders(BODY, FIVE, 3) == ["node-4", "node-0", "node-1"]
