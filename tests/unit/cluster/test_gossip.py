"""Gossip: peer selection, messages and replies."""

import random

import pytest

from cluster.core.gossip import (
    GossipMessage,
    build_follow_up,
    build_reply,
    build_request,
    choose_peers,
    message_from_json,
    reply_from_json,
)
from cluster.core.membership import MalformedMessage, Membership
from cluster.core.node import Liveness
from tests.unit.cluster.nodes import address_of, info, record


def test_gossip_round_targets_one_member_and_one_seed():
    peers = [info(name) for name in "bcdef"]
    seeds = [address_of("b"), "never-met:9001"]

    for seed in range(50):
        chosen = choose_peers(peers, seeds, random.Random(seed))
        assert len(set(chosen)) == 2
        assert chosen[1] in seeds
        assert chosen[0] in {peer.address for peer in peers}


def test_never_contacted_seeds_are_tried():
    rng = random.Random(1)
    tried = {choose_peers([info("b")], ["b:9001", "never-met:9001"], rng)[-1] for _ in range(40)}

    assert tried == {"b:9001", "never-met:9001"}


def test_reachable_members_are_preferred():
    peers = [info("b"), info("c", liveness=Liveness.FAILED)]

    assert {choose_peers(peers, [], random.Random(n)) for n in range(20)} == {("b:9001",)}
    lost = [info("c", liveness=Liveness.FAILED)]
    assert choose_peers(lost, [], random.Random(1)) == ("c:9001",)


def test_single_node_chooses_no_peers():
    assert choose_peers([], [], random.Random(1)) == ()


def test_gossip_between_equal_member_tables_sends_only_digest():
    table = Membership([record("a"), record("b")])

    reply = build_reply("b", table, build_request("a", table, {}))

    assert reply.records == ()
    assert build_follow_up("a", table, reply) is None


def test_differing_tables_converge_after_one_exchange():
    ours = Membership([record("a", 2), record("b", 1)])
    theirs = Membership([record("b", 4), record("c", 1)])

    reply = build_reply("b", theirs, build_request("a", ours, {}))
    ours = ours.merge(Membership(reply.records))
    theirs = theirs.merge(Membership(build_follow_up("a", ours, reply).records))

    assert ours == theirs
    assert {r.node_id: r.incarnation for r in ours} == {"a": 2, "b": 4, "c": 1}


def test_push_only_message_gets_no_records_in_reply():
    table = Membership([record("a"), record("b")])

    assert (
        build_reply("b", table, GossipMessage(incarnation=1, records=(record("a"),))).records == ()
    )


def test_messages_round_trip_through_json():
    table = Membership([record("a", 3)])
    message = build_request("a", table, {"frontiers": {"1": 2}})
    reply = build_reply("b", table.merge(Membership([record("b", 2)])), message)

    assert message_from_json(message.to_json()) == message
    assert reply_from_json(reply.to_json()) == reply
    assert message.incarnation == 3
    assert reply.incarnation == 2


@pytest.mark.parametrize(
    "data",
    [
        None,
        [],
        {"digest": 1},
        {"digest": "d" * 65},
        {"sections": []},
        {"sections": {str(number): 1 for number in range(65)}},
        {"incarnation": "1"},
    ],
)
def test_malformed_gossip_message_is_rejected(data):
    with pytest.raises(MalformedMessage):
        message_from_json(data)


def test_reply_without_node_id_is_refused():
    with pytest.raises(MalformedMessage):
        reply_from_json({"digest": ""})
