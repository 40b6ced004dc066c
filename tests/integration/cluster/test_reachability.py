"""Indirect probes of silent peers, and the shared reachability matrix."""

import pytest
from django.test import Client
from django.urls import reverse

from cluster import reports, selectors
from cluster.core.membership import Status
from cluster.core.node import Liveness, NodeState
from cluster.models import Node, PeerView
from cluster.peer import views
from cluster.services import reachability
from cluster.services.errors import ClusterConflict
from replication.log.core.consistency_and_quorum_sizes import make_consistency
from replication.log.writes import bucket_writes
from rs3gw.storage import clock_shards
from tests.integration.cluster.network import deliver
from tests.unit.cluster.nodes import record


def test_indirectly_reachable_peer_is_suspect_not_failed(seeded, ticker, state_of):
    two, three = seeded("node-2", "node-3")
    three.reaches.add("node-2")
    two.is_down = True
    ticker.run(40)
    assert Node.objects.get(node_id="node-2").liveness == Liveness.SUSPECT
    assert state_of("node-2") == NodeState.ACTIVE
    three.reaches.clear()
    ticker.run(15)
    assert state_of("node-2") == NodeState.FAILED


def test_indirect_probes_do_not_delay_failure_detection(seeded, ticker, state_of):
    two, three = seeded("node-2", "node-3")
    ticker.run(5)
    two.is_down = True
    ticker.run(20)
    assert state_of("node-2") == NodeState.FAILED
    assert "probe" in [name for name, _ in three.received]


def test_flapping_node_stays_failed_during_hold_down(seeded, ticker, settings, row_of):
    settings.RS3GW_FLAP_LIMIT = 3
    two, _ = seeded("node-2", "node-3")
    for turn in range(1, 4):
        two.is_down = True
        ticker.run(25)
        assert row_of("node-2").liveness == Liveness.FAILED
        two.is_down = False
        ticker.run(5)
        is_held = turn == 3
        assert (row_of("node-2").held_until is not None) == is_held
        expected = Liveness.SUSPECT if is_held else Liveness.ALIVE
        assert row_of("node-2").liveness == expected
    Node.objects.filter(node_id="node-2").update(held_until=None)
    ticker.run(5)
    assert row_of("node-2").liveness == Liveness.ALIVE


@pytest.mark.parametrize(
    ("mode", "cut_off", "used"), [("sync", 1, 3), ("quorum", 2, 2), ("async", 2, 2)]
)
def test_flapping_node_is_used_if_writes_need_it(seeded, ticker, settings, mode, cut_off, used):
    settings.RS3GW_FLAP_LIMIT, settings.RS3GW_REPLICATION_MODE = 1, mode
    peers = seeded("node-2", "node-3")[:cut_off]
    for is_down, seconds in ((True, 25), (False, 5)):
        for peer in peers:
            peer.is_down = is_down
        ticker.run(seconds)

    assert Node.objects.exclude(held_until=None).count() == cut_off
    assert len(selectors.routable()) == used


def test_flapping_node_is_used_if_one_bucket_needs_it(seeded, ticker, settings):
    settings.RS3GW_FLAP_LIMIT = 1
    clock_shards.init_clock()
    bucket = bucket_writes.create_bucket(name="careful")
    bucket_writes.save_consistency(bucket=bucket, wanted=make_consistency("sync"))
    two, _ = seeded("node-2", "node-3")
    for is_down, seconds in ((True, 25), (False, 5)):
        two.is_down = is_down
        ticker.run(seconds)

    assert len(selectors.routable()) == 3


def test_probe_returns_reachable_nodes(seeded):
    two, three = seeded("node-2", "node-3")
    two.on_ping = lambda _: {"node_id": "node-2"}
    three.is_down = True
    wanted = {"nodes": ["node-2", "node-3", "nobody", "node-1"]}
    assert deliver(views.receive_probe, "node-3", wanted) == {"heard": ["node-2"]}
    for nonsense in (None, [], {}, {"nodes": "node-2"}, {"nodes": [1]}):
        with pytest.raises(ValueError, match=r"Expected|missing"):
            deliver(views.receive_probe, "node-3", nonsense)


def test_probe_fails_when_clustering_is_off(settings):
    settings.RS3GW_CLUSTER_ENABLED = False
    with pytest.raises(ClusterConflict):
        deliver(views.receive_probe, "node-2", {"nodes": []})


def test_reachability_matrix_combines_local_and_peer_views(seeded, ticker, admin_client):
    _, three = seeded("node-2", "node-3")
    three.is_down = True
    ticker.run(10)
    assert {row.node_id: row.reaches for row in PeerView.objects.all()} == {
        "node-2": True,
        "node-3": False,
    }
    reachability.SECTION.receive("node-3", {"node-1": ["alive", True, 1.5, 1_700_000_000_000]})
    found = admin_client.get("/api/cluster/matrix").json()
    assert found["nodes"] == ["node-1", "node-2", "node-3"]
    assert len(found["views"]) == 3
    assert found["one_way"] == [["node-3", "node-1"]]


def shown_views(observer):
    return [row for row in reachability.reachability_matrix()[1] if row.observer == observer]


def test_view_of_a_peer_is_shown_without_a_write_until_it_is_too_old(seeded, monkeypatch):
    seeded("node-2")
    for view in (["alive", True, 1.5], ["alive", True, 90.0], ["suspect", False, 3.0]):
        reachability.SECTION.receive("node-2", {"node-1": [*view, 1_700_000_000_000]})
        assert [[row.liveness, row.reaches, row.rtt_ms] for row in shown_views("node-2")] == [view]
    assert not PeerView.objects.filter(observer="node-2").exists()
    monkeypatch.setattr(reports, "UNKNOWN_AFTER_SECONDS", -1)
    assert shown_views("node-2") == []


def test_peer_views_of_departed_node_are_deleted(seeded, ticker):
    two, _ = seeded("node-2", "node-3")
    ticker.run(10)
    seen = {"node-2": ["alive", True, 1.5, 1_700_000_000_000]}
    reachability.SECTION.receive("node-3", seen)
    reachability.SECTION.receive("node-2", {"node-3": ["alive", True, 1.5, 1_700_000_000_000]})
    left = record("node-2", two.own.incarnation + 1, status=Status.LEFT)
    deliver(views.receive_leave, "node-2", {"record": left.to_json()})
    ticker.run(10)
    reachability.SECTION.receive("node-2", {"node-3": ["alive", True, 1.5, 1_700_000_000_000]})

    for rows in (PeerView.objects.all(), reachability.reachability_matrix()[1]):
        assert {(row.observer, row.node_id) for row in rows} == {("node-1", "node-3")}


@pytest.mark.parametrize(
    "section",
    [
        None,
        [],
        {"node-1": []},
        {"node-1": ["well", True, 1, 1]},
        {"node-1": ["alive", True, -1, 1]},
        {"node-1": ["alive", True, 1, 2**52]},
    ],
)
def test_malformed_peer_view_is_ignored(seeded, section):
    seeded("node-2")
    reachability.SECTION.receive("node-2", section)
    assert shown_views("node-2") == []


def test_gossip_cannot_overwrite_local_peer_view(seeded):
    seeded("node-2")
    reachability.SECTION.receive("node-1", {"node-2": ["failed", False, 0, 1]})
    assert "failed" not in [row.liveness for row in shown_views("node-1")]


def test_connections_page_shows_matrix_and_requires_login(seeded, ticker, admin_client):
    seeded("node-2", "node-3")
    ticker.run(5)
    page = admin_client.get(reverse("admin:cluster_peerview_changelist")).content.decode()
    assert "Connections between nodes" in page
    assert page.count("Not reported") == 4
    assert Client().get(reverse("admin:cluster_peerview_changelist")).status_code == 302
