import shutil
from dataclasses import replace

import pytest

from cluster import selectors as cluster_selectors
from cluster import transport
from cluster.core.placement import Member
from replication.log.sending import link_breakers
from rs3gw.bodies import body_holders, body_reads, member_room
from rs3gw.bodies.core.body_placement import NodeView, Plan
from rs3gw.bodies.core.node_room import UNLIMITED
from rs3gw.bodies.core.schemes import Goal
from rs3gw.bodies.core.stored_map import StoredMap
from rs3gw.bodies.core.stored_pieces import apply_goal
from rs3gw.bodies.placing import file_stream
from tests.integration.replication.placing.members import (
    PEERS,
    Members,
    eventually,
    full_disk,
    temporary_files,
)


@pytest.fixture
def members(db, settings, monkeypatch):
    """A region of this node and three members, which keeps two copies."""
    settings.RS3GW_REPLICATION_FACTOR = 2
    made, before = Members(), temporary_files()
    made.plan = Plan(members=tuple(map(Member, [made.own, *PEERS])))
    monkeypatch.setattr(body_holders, "current_plan", lambda: made.plan)
    monkeypatch.setattr(member_room, "room_of", lambda name: made.rooms.get(name, UNLIMITED))
    monkeypatch.setattr(cluster_selectors, "member", made.nodes.get)
    for name in ("routable", "registered_members", "registered_peers"):
        monkeypatch.setattr(cluster_selectors, name, made.nodes.values)
    monkeypatch.setattr(cluster_selectors, "quorum_size", lambda: 4)
    monkeypatch.setattr(link_breakers, "should_skip_member", lambda _: False)
    monkeypatch.setattr(body_reads, "read_body_range", lambda *span: [made.read(*span[:2])])

    def deliver(client, *arguments, **options):
        return made.request(client.name, *arguments, **options)

    monkeypatch.setattr(transport.PeerClient, "request", deliver)
    yield made
    made.wake.set()
    eventually(lambda: temporary_files() == before)


@pytest.fixture
def coding(members):
    """The same region with one disk in each node. It survives one node, by 3+1 pieces."""
    views = [NodeView(node_id=name, disks=(2**40,)) for name in (members.own, *PEERS)]
    members.plan = replace(
        members.plan, protection=apply_goal(Goal(nodes=1), views, (), StoredMap(), 2)
    )
    assert str(members.plan.protection.scheme) == "3+1"
    return members


@pytest.fixture
def fill_disk(monkeypatch):
    return lambda: monkeypatch.setattr(shutil, "disk_usage", full_disk)


@pytest.fixture
def short_waits(settings, monkeypatch):
    settings.RS3GW_WRITE_TIMEOUT_SECONDS = 1.0
    monkeypatch.setattr(file_stream, "OVERDUE_SECONDS", 0.3)
    monkeypatch.setattr(file_stream, "BYTES_PER_SECOND_MIN", 2**40)
