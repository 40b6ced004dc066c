"""Which changes a member is sent."""

from dataclasses import replace
from types import SimpleNamespace

import pytest

from cluster import selectors as cluster
from replication.core.events import ReplicationEvent
from replication.log.sending import lane_routes
from replication.models import Lane


@pytest.mark.parametrize(
    ("fields", "is_sent"),
    [
        ({"actor": 513, "origin_node": "node-2"}, False),
        ({"actor": 1025, "origin_node": "node-2"}, True),
        ({"actor": 1025, "origin_node": "node-9", "via": ("node-2",)}, True),
    ],
)
def test_member_gets_the_changes_of_a_namesake_but_not_its_own(
    bucket, monkeypatch, fields, is_sent
):
    member = replace(cluster.self_info(), node_id="node-2", is_self=False, actor=512)
    monkeypatch.setattr(cluster, "member", lambda _: member)
    route = lane_routes.route_of(Lane(destination_kind="member", destination="node-2"))
    event = replace(ReplicationEvent.delete_object(bucket="photos", key="cat"), **fields)

    assert (route.select(SimpleNamespace(event=event)) is not None) == is_sent
