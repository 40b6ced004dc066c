"""Membership is a join-semilattice: all nodes converge in any delivery order."""

import random

from hypothesis import given
from hypothesis import strategies as st

from cluster.core.gossip import build_follow_up, build_reply, build_request
from cluster.core.membership import (
    Membership,
    Status,
    merge_records,
    records_from_json,
    refute,
)
from cluster.core.node import Lifecycle
from tests.unit.cluster.nodes import record

node_ids = st.sampled_from(["a", "b", "c"])
records = st.builds(
    record,
    node_ids,
    st.integers(0, 3),
    status=st.sampled_from(Status),
    lifecycle=st.sampled_from(Lifecycle),
    version=st.sampled_from(["1", "2"]),
)
tables = st.lists(records, max_size=6).map(Membership)


@given(tables, tables)
def test_membership_merge_is_commutative(one, two):
    assert one.merge(two) == two.merge(one)


@given(tables, tables, tables)
def test_membership_merge_is_associative(one, two, three):
    assert one.merge(two).merge(three) == one.merge(two.merge(three))


@given(tables, tables)
def test_membership_merge_is_idempotent_and_keeps_all_nodes(one, two):
    both = one.merge(two)

    assert one.merge(one) == one
    assert both.merge(one) == both
    assert {r.node_id for r in both} == {r.node_id for r in one} | {r.node_id for r in two}


@given(records, records)
def test_member_record_merge_keeps_record_with_higher_precedence(one, two):
    two = type(two)(
        node_id=one.node_id, incarnation=two.incarnation, status=two.status, facts=two.facts
    )
    kept = merge_records(one, two)

    assert kept in (one, two)
    assert kept.order_key() >= max(one.order_key(), two.order_key())


@given(st.lists(records, max_size=12), st.randoms())
def test_membership_merge_is_independent_of_arrival_order(news, rng):
    table = Membership(news)
    rng.shuffle(news)

    assert Membership(news) == table


@given(tables)
def test_member_table_round_trips_through_json(table):
    assert Membership(records_from_json(table.to_json())) == table


@given(records, records)
def test_nodes_own_record_overrides_gossiped_rumour_about_it(own, rumour):
    rumour = record(own.node_id, rumour.incarnation, status=rumour.status)
    refutation = refute(own, rumour)

    if refutation is None:
        assert merge_records(own, rumour) == own
    else:
        mine = record(own.node_id, refutation.incarnation)
        assert merge_records(rumour, mine) == mine


@given(tables, tables)
def test_one_gossip_exchange_makes_digests_equal(ours, theirs):
    reply = build_reply("b", theirs, build_request("a", ours, {}))
    ours = ours.merge(Membership(reply.records))
    push = build_follow_up("a", ours, reply)
    if push is not None:
        theirs = theirs.merge(Membership(push.records))

    assert ours.digest() == theirs.digest()


@given(st.integers(0, 2**32))
def test_membership_digests_match_exactly_when_gossiped_fields_match(seed):
    rng = random.Random(seed)
    pool = [record(n, i, version=v) for n in "ab" for i in (1, 2) for v in ("1", "2")]
    one, two = (Membership(rng.sample(pool, 3)) for _ in range(2))

    same = {r.node_id: r.shared_key() for r in one} == {r.node_id: r.shared_key() for r in two}
    assert (one.digest() == two.digest()) is same
