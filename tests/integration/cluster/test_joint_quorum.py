"""During a membership change, a quorum needs majorities of the old and the new members."""

import pytest

from cluster import selectors
from cluster.core.membership import Status
from cluster.models import Node
from cluster.peer import views
from cluster.services import leaving
from tests.integration.cluster.network import deliver
from tests.unit.cluster.nodes import record


def electorate():
    return selectors.read_fresh_snapshot().electorate


@pytest.fixture
def three(seeded, ticker):
    """A settled region of node-1, node-2 and node-3."""
    peers = seeded("node-2", "node-3")
    ticker.run(5)
    assert electorate().settled == {"node-1", "node-2", "node-3"}
    return peers


def test_three_member_cluster_starts_with_quorum_of_two(three):
    assert [needed for _, needed in electorate().sets()] == [2]


def test_uncommitted_new_members_cannot_form_quorum_alone(three, network, ticker):
    four, five = network.add("node-4"), network.add("node-5")
    for peer in (four, five):
        peer.learn(*three[0].table, four.own, five.own)
    for peer in three:
        peer.is_down = True
    deliver(views.receive_gossip, "node-4", {"records": [four.own.to_json(), five.own.to_json()]})
    ticker.run(5)
    now = electorate()
    assert now.current == {"node-1", "node-2", "node-3", "node-4", "node-5"}
    assert now.settled == {"node-1", "node-2", "node-3"}
    assert not now.is_reached({"node-1", "node-4", "node-5"})
    assert now.is_reached({"node-1", "node-2", "node-4"})


def test_membership_change_commits_once_old_members_know_it(three, network, ticker):
    four = network.add("node-4")
    four.learn(*three[0].table)
    deliver(views.receive_gossip, "node-4", {"records": [four.own.to_json()]})
    ticker.run(20)
    assert all(peer.knows("node-4") for peer in three)
    assert electorate().settled == {"node-1", "node-2", "node-3", "node-4"}


def test_last_member_has_quorum_after_other_leaves(seeded, ticker):
    (two,) = seeded("node-2")
    ticker.run(10)
    gone = record("node-2", 99, status=Status.LEFT, is_member=False)

    deliver(views.receive_leave, "node-2", {"record": gone.to_json()})
    two.is_down = True
    ticker.run(10)

    assert electorate().is_reached({"node-1"})


def test_membership_shrinks_only_after_confirmed_writes_are_copied(three, ticker, hooks):
    asked = []
    hooks.may_shrink = lambda now: asked.append(now.settled - now.current) or len(asked) > 2
    gone = record("node-3", 99, status=Status.LEFT, is_member=False)

    deliver(views.receive_gossip, "node-2", {"records": [gone.to_json()]})
    three[0].learn(*selectors.read_fresh_snapshot().table)
    ticker.run(10)
    assert len(asked) == 2
    assert not electorate().is_reached({"node-1"})
    assert electorate().settled == {"node-1", "node-2", "node-3"}

    ticker.run(5)
    assert asked == [{"node-3"}] * 3
    assert electorate().settled == {"node-1", "node-2"}


def test_forced_removal_shrinks_quorum_immediately(three, ticker):
    for peer in three:
        peer.is_down = True
    ticker.run(25)
    for peer in three:
        leaving.remove(peer.node_id, is_forced=True)
    assert electorate().is_reached({"node-1"})


def test_gossiped_forced_removal_shrinks_quorum_immediately(three):
    gone = record("node-3", 99, status=Status.LEFT, is_member=False, metadata={"forced": "yes"})
    deliver(views.receive_gossip, "node-2", {"records": [gone.to_json()]})
    assert not Node.objects.get(node_id="node-3").was_counted
    assert electorate().is_reached({"node-1", "node-2"})
