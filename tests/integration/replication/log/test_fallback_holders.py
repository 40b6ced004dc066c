"""A large body whose holder is out of reach goes to another member, and its copy counts."""

import hashlib

import pytest

from cluster import selectors as cluster_selectors
from cluster.core.config import ReplicationMode
from cluster.core.placement import Member
from replication.core.events import ReplicationEvent
from replication.log import body_holders
from replication.log.core.body_placement import Plan
from replication.log.writes import write_modes
from rs3gw.common import identity
from tests.integration.replication.member_nodes import node

SIZE_BYTES = 100_000


@pytest.fixture
def event(db, monkeypatch):
    """A write here of a large body, whose holders are this node and east-2."""
    own = identity.ensure().node_id
    members = tuple(Member(name) for name in (own, "east-2", "east-3"))
    plan = Plan(members=members)
    monkeypatch.setattr(body_holders, "current_plan", lambda: plan)
    hashes = (hashlib.sha256(b"%d" % number).hexdigest() for number in range(1000))
    sha256 = next(h for h in hashes if set(plan.holders(h, 2)) == {own, "east-2"})
    found = ReplicationEvent.put_object(
        bucket="b", key="k", etag="e", size=SIZE_BYTES, content_type="", metadata={}
    )
    monkeypatch.setattr(write_modes, "event_bodies", lambda _: [(sha256, SIZE_BYTES)])
    return found


def takers_of(event, monkeypatch, *reachable):
    here = node(identity.load().node_id)
    alive = [here, *map(node, reachable)]
    monkeypatch.setattr(cluster_selectors, "routable", lambda: alive)
    (found,) = write_modes._body_targets(event).values()
    return set(found) - {here.node_id}


def test_reachable_holders_receive_the_body(event, monkeypatch):
    assert takers_of(event, monkeypatch, "east-2", "east-3") == {"east-2"}


def test_copy_on_fallback_holder_counts_towards_quorum(event, monkeypatch):
    assert takers_of(event, monkeypatch, "east-3") == {"east-3"}
    (takers,) = write_modes._body_targets(event).values()
    tracker = write_modes._body_tracker(takers, ReplicationMode.QUORUM)
    tracker.ack(identity.load().node_id)
    assert tracker.state == "pending"
    tracker.ack("east-3")
    assert tracker.state == "reached"
