"""Two clusters never merge when a mistyped seed connects them."""

import json

import pytest
from django.contrib.auth.models import User
from django.urls import reverse

from cluster import selectors
from cluster.core.node import NodeState
from cluster.models import Node
from cluster.peer import auth
from cluster.services import foreign_seeds, joining
from tests.integration.cluster.peer_caller import PeerCaller
from tests.unit.cluster.nodes import record

OTHER_SECRET = "the secret of another cluster, long enough"
OTHER_ID = "0d1c9dd8-9b2c-5a4e-8f7e-1d2e3f405162"


def _refuse(peer):
    error = auth.WrongCluster()
    body = json.dumps({"code": error.code, "message": error.message}).encode()
    peer.refusal = (401, body)


@pytest.mark.parametrize("path", ["join", "gossip", "heartbeat", "probe", "leave", "vote"])
def test_node_of_another_cluster_is_refused_on_every_path(seeded, path, caplog):
    seeded()
    auth._other_cluster_logged_at = float("-inf")
    stranger = PeerCaller("stranger", OTHER_SECRET)
    body = json.dumps({"record": record("stranger").to_json(), "incarnation": 1}).encode()
    target = f"/_cluster/{path}"

    headers = stranger.headers("POST", target, body, scope=OTHER_ID)
    answer = stranger.send("POST", target, body, headers)

    assert answer.status_code == 401
    assert answer.json()["code"] == foreign_seeds.CODE
    assert "refused a request from a node of another cluster" in caplog.text
    assert list(Node.objects.values_list("node_id", flat=True)) == ["node-1"]


def test_new_node_with_foreign_seed_does_not_join_and_logs_why(
    settings, network, ticker, caplog, client
):
    settings.RS3GW_CLUSTER_SEED_NODES = ["node-9:9001"]
    _refuse(network.add("node-9"))
    joining.start()

    ticker.run(3)

    assert selectors.read_fresh_snapshot().own.state is NodeState.STARTING
    assert [node.node_id for node in selectors.members()] == ["node-1"]
    assert caplog.text.count("node-9:9001 belongs to another cluster") == 1
    client.force_login(User.objects.create_superuser("root"))
    page = client.get(reverse("admin:cluster_node_changelist"))
    assert "node-9:9001 belongs to another cluster" in page.content.decode()


def test_member_reports_foreign_seed_until_corrected(settings, seeded, network, ticker):
    seeded("node-2")
    settings.RS3GW_CLUSTER_SEED_NODES = ["node-2:9001", "node-9:9001"]
    stranger = network.add("node-9")
    _refuse(stranger)

    ticker.run(10)

    assert len(foreign_seeds.seed_warnings()) == 1
    assert {node.node_id for node in selectors.members()} == {"node-1", "node-2"}
    stranger.refusal = None
    ticker.run(10)
    assert foreign_seeds.seed_warnings() == []
