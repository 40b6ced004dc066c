"""The cluster port: authentication and responses to members."""

import pytest
from django.db import connection
from django.test import Client
from django.test.utils import CaptureQueriesContext

from cluster import selectors
from cluster.core.membership import Membership, records_from_json
from cluster.core.node import Lifecycle, NodeState
from cluster.models import Node
from cluster.peer import auth
from cluster.reports import Section
from cluster.request_signing import WINDOW_SECONDS, body_sha256
from cluster.services import joining, leaving, member_table
from rs3gw.common import clock
from tests.integration.cluster.peer_caller import PeerCaller
from tests.unit.cluster.nodes import record


@pytest.fixture
def caller(settings):
    return PeerCaller("node-2", settings.RS3GW_CLUSTER_SECRET)


@pytest.fixture
def active():
    joining.start()


def test_signed_ping_is_answered(caller):
    answer = caller.send("GET", "/_cluster/ping")

    assert answer.status_code == 200
    assert answer.json() == {"node_id": "node-1"}


@pytest.mark.parametrize("path", ["ping", "heartbeat", "gossip", "join", "leave"])
def test_unsigned_request_is_refused(path):
    method = Client().get if path == "ping" else Client().post
    answer = method(f"/_cluster/{path}")

    assert answer.status_code == 401
    assert set(answer.json()) == {"code", "message", "facts"}


def test_replayed_request_is_refused(caller):
    headers = caller.headers("GET", "/_cluster/ping")

    assert caller.send("GET", "/_cluster/ping", headers=headers).status_code == 200
    again = caller.send("GET", "/_cluster/ping", headers=headers)
    assert again.status_code == 401
    assert "already received" in again.json()["message"]


@pytest.mark.parametrize(
    "change",
    [
        {"method": "GET"},
        {"target": "/_cluster/leave"},
        {"body_sha256": body_sha256(b"other")},
        {"body_sha256": "UNSIGNED"},
        {"node_id": "node-3"},
        {"scope": "another cluster"},
        {"scope": "pair:eu-west-1"},
        {"unix_seconds": 0},
    ],
    ids=lambda change: next(iter(change)),
)
def test_request_modified_after_signing_is_refused(caller, active, change):
    body = b'{"incarnation": 1}'
    headers = caller.headers("POST", "/_cluster/heartbeat", body, **change)
    if "node_id" in change:
        headers["X-Rs3gw-Node"] = "node-2"

    assert caller.send("POST", "/_cluster/heartbeat", body, headers).status_code == 401


def test_signature_outside_the_window_is_refused(caller):
    late = int(clock.now()) - WINDOW_SECONDS - 2
    headers = caller.headers("GET", "/_cluster/ping", unix_seconds=late)

    assert caller.send("GET", "/_cluster/ping", headers=headers).status_code == 401


def test_wrong_secret_or_region_returns_401(caller, settings):
    stranger = PeerCaller("node-2", "s" * 40)
    assert stranger.send("GET", "/_cluster/ping").status_code == 401

    headers = caller.headers("GET", "/_cluster/ping")
    settings.RS3GW_REGION = "eu-west-1"
    assert caller.send("GET", "/_cluster/ping", headers=headers).status_code == 401


def test_body_over_the_limit_is_refused(caller, active, monkeypatch):
    monkeypatch.setattr(auth, "BODY_BYTES_MAX", 10)

    assert caller.post("heartbeat", {"incarnation": 1}).status_code == 413


def test_paired_region_may_ping_but_not_gossip(settings, active, monkeypatch):
    monkeypatch.setitem(
        auth._resolvers, "pair", lambda name: ["p" * 40] if name == "eu-west-1" else []
    )
    paired = PeerCaller("far-1", "p" * 40)
    scope = {"scope": "pair:eu-west-1"}
    ping = paired.headers("GET", "/_cluster/ping", **scope)
    gossip = paired.headers("POST", "/_cluster/gossip", b"{}", **scope)
    unknown = paired.headers("GET", "/_cluster/ping", scope="pair:")

    assert paired.send("GET", "/_cluster/ping", headers=ping).status_code == 200
    assert paired.send("POST", "/_cluster/gossip", b"{}", gossip).status_code == 401
    assert paired.send("GET", "/_cluster/ping", headers=unknown).status_code == 401


def test_wrong_method_is_refused(caller):
    assert caller.send("GET", "/_cluster/gossip").status_code == 405


@pytest.mark.parametrize("body", [b"", b"not json", b"[]", b'{"records": 1}', b"[" * 100_000])
def test_malformed_message_returns_400(caller, active, body):
    answer = caller.send("POST", "/_cluster/gossip", body)

    assert answer.status_code == 400
    assert answer.json()["code"] == "MalformedMessage"


def test_join_returns_full_member_table(caller, active, state_of):
    answer = caller.post(
        "join", {"record": record("node-2", 1, lifecycle=Lifecycle.JOINING).to_json()}
    )

    records = records_from_json(answer.json()["records"])
    assert answer.json()["node_id"] == "node-1"
    assert {r.node_id for r in records} == {"node-1", "node-2"}
    assert state_of("node-2") is NodeState.JOINING
    assert selectors.quorum_size() == 1


def test_join_with_record_of_another_node_returns_400(caller, active):
    answer = caller.post("join", {"record": record("node-3").to_json()})

    assert answer.status_code == 400
    assert "record of another node" in answer.json()["message"]


def test_join_from_another_region_returns_400(caller, active):
    assert (
        caller.post("join", {"record": record("node-2", region="x").to_json()}).status_code == 400
    )


def test_join_with_id_of_live_node_returns_409(caller, active):
    caller.post("join", {"record": record("node-2", actor=256).to_json()})

    other = record("node-2", 9, actor=512, address="elsewhere:9001")
    answer = caller.post("join", {"record": other.to_json()})
    assert answer.status_code == 409
    assert answer.json()["code"] == "NodeIdTaken"

    same_place = record("node-2", 9, actor=512)
    assert caller.post("join", {"record": same_place.to_json()}).status_code == 200


def test_join_with_id_of_receiving_node_returns_409(settings, active):
    impostor = PeerCaller("node-1", settings.RS3GW_CLUSTER_SECRET)
    other = record("node-1", 99, actor=512, address="elsewhere:9001")
    answer = impostor.post("join", {"record": other.to_json()})

    assert answer.status_code == 409
    assert member_table.own_row().address == "node-1:9001"


def test_failed_node_with_new_disk_rejoins_only_with_higher_incarnation(caller, active, state_of):
    member_table.merge_peer_records([record("node-2", 7, actor=256)])
    Node.objects.filter(node_id="node-2").update(liveness="failed")
    fresh = record("node-2", 1, actor=512, lifecycle=Lifecycle.STARTING)

    answer = caller.post("join", {"record": fresh.to_json()})

    told = Membership(records_from_json(answer.json()["records"])).get("node-2")
    assert told.incarnation == 7
    assert state_of("node-2") is NodeState.FAILED
    caller.post("join", {"record": record("node-2", 8, actor=512).to_json()})
    assert state_of("node-2") is NodeState.ACTIVE


@pytest.mark.usefixtures("lasting_caches")
def test_heartbeat_between_synced_nodes_runs_no_queries(caller, active):
    caller.post("join", {"record": record("node-2", 3).to_json()})
    selectors.read_fresh_snapshot()

    with CaptureQueriesContext(connection) as queries:
        answer = caller.post("heartbeat", {"incarnation": 3})

    assert answer.json()["agrees"] is True
    assert len(queries) == 0


@pytest.mark.usefixtures("lasting_caches")
def test_gossip_between_synced_nodes_runs_no_queries(caller, active):
    caller.post("join", {"record": record("node-2", 3).to_json()})
    digest = selectors.read_fresh_snapshot().table.digest()

    with CaptureQueriesContext(connection) as queries:
        answer = caller.post("gossip", {"incarnation": 3, "digest": digest})

    assert "records" not in answer.json()
    assert len(queries) == 0


def test_heartbeat_from_unknown_node_reports_disagreement(caller, active):
    answer = caller.post("heartbeat", {"incarnation": 3})

    said = answer.json()
    assert len(said.pop("digest")) == 32
    assert said == {"node_id": "node-1", "incarnation": 2, "agrees": False, "members": "node-1"}


def test_gossip_from_outdated_node_returns_member_table(caller, active):
    answer = caller.post("gossip", {"incarnation": 1, "digest": "other"})

    assert [r["node_id"] for r in answer.json()["records"]] == ["node-1"]


def test_gossip_sections_reach_registered_handlers(caller, active, hooks):
    taken = []
    hooks.gossip_sections["frontiers"] = (
        dict,
        lambda node_id, value: taken.append((node_id, value)),
    )

    caller.post("gossip", {"incarnation": 1, "sections": {"frontiers": {"1": 2}, "later": 1}})

    assert taken == [("node-2", {"1": 2})]


def test_broken_and_newer_sections_do_not_stop_gossip(caller, active, hooks):
    faulty = Section("faulty", int, for_members=int, on_arrival=lambda _, value: 1 / value)
    odd, good = (Section(name, int, for_members=int, is_kept=True) for name in ("odd", "good"))
    hooks.declared_sections = lambda: [faulty, odd, good]
    sections = {"faulty": 0, "odd": "text", "good.2": [], "good": 7}

    answer = caller.post("gossip", {"incarnation": 1, "sections": sections})

    assert answer.status_code == 200
    assert (odd.received("node-2").value, good.received("node-2").value) == (None, 7)


def test_departed_node_refuses_joins(caller, active):
    leaving.leave()

    answer = caller.post("join", {"record": record("node-2").to_json()})

    assert answer.status_code == 409


def test_standalone_node_refuses_heartbeats(caller, settings):
    settings.RS3GW_CLUSTER_ENABLED = False

    assert caller.post("heartbeat", {"incarnation": 1}).status_code == 409
