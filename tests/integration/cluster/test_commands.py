"""The management commands, tasks, checks and metrics of the membership."""

import json
from io import StringIO

import pytest

from cluster import checks, selectors, services, tasks
from cluster.conf import cluster_config
from cluster.core.config import ClusterConfig, ConfigError
from cluster.core.node import Lifecycle, NodeState
from cluster.models import LeaveRun, Node
from cluster.services import member_table
from rs3gw.command_line.procedures import node_commands
from rs3gw.common import clock
from tests.helpers.command_lines import CommandFailed, call_rs3gw


def _run(*words):
    out = StringIO()
    call_rs3gw(*words, stdout=out)
    return out.getvalue()


def test_status_prints_table(seeded):
    seeded("node-2")

    text = _run("cluster_status")

    assert "node-1  active  yes     node-1:9001" in text
    assert "2 of 2 nodes are healthy, 0 failed; quorum writes can be confirmed." in text


def test_status_prints_json(seeded):
    seeded("node-2")
    Node.objects.filter(node_id="node-2").update(liveness="failed")

    status = json.loads(_run("cluster_status", "--json"))

    assert (status["total_nodes"], status["failed_nodes"]) == (2, 1)
    assert status["quorum_size"] == 2
    assert status["quorum_available"] is False
    assert [node["state"] for node in status["nodes"]] == ["active", "failed"]


def test_status_reports_mismatched_replication_settings(seeded):
    seeded("node-2")
    assert "same settings" not in _run("cluster_status")
    weak = {"rs3gw.settings": "RS3GW_REPLICATION_FACTOR=9"}
    Node.objects.filter(node_id="node-2").update(metadata=weak)

    assert "RS3GW_REPLICATION_FACTOR is 2 on node-1, 9 on node-2." in _run("cluster_status")
    status = json.loads(_run("cluster_status", "--json"))
    assert status["differing_settings"] == {
        "RS3GW_REPLICATION_FACTOR": {"2": ["node-1"], "9": ["node-2"]}
    }


def test_leave_and_join_commands_remove_and_readmit_node(seeded, ticker, state_of, monkeypatch):
    seeded("node-2")
    monkeypatch.setattr(node_commands, "WORKER_SECONDS", 0)

    said = _run("leave")
    assert said.endswith(
        "No worker is running, so this command removes the node itself.\n"
        "node-1 has left. Informed nodes: node-2.\n"
    )
    assert "node-1 is starting" in _run("join")
    ticker.run(1)
    assert state_of() is NodeState.ACTIVE


def test_leave_waits_for_worker_and_shows_progress(seeded, ticker, monkeypatch):
    seeded("node-2")
    turns = iter([_record_leave_progress, lambda: ticker.run(1)])
    monkeypatch.setattr(clock, "sleep", lambda _: next(turns)())

    said = _run("leave")

    first, last = said.splitlines()
    assert first == "Waiting for the worker: moving, 3 of 7, 2/s"
    assert last == "node-1 has left. Informed nodes: node-2."


def _record_leave_progress():
    LeaveRun.objects.update(step="moving", done=3, total=7, rate_per_second=2)


def test_leave_command_with_cancel_keeps_node_active(seeded, ticker, state_of):
    seeded("node-2")
    with pytest.raises(CommandFailed, match="never asked to leave"):
        _run("leave", "--cancel")

    assert "worker" in _run("leave", "--no-wait")
    assert "was cancelled" in _run("leave", "--cancel")
    ticker.run(2)

    assert state_of() is NodeState.ACTIVE


def test_command_reports_that_clustering_is_off(settings):
    settings.RS3GW_CLUSTER_ENABLED = False

    for command in ("leave", "join"):
        with pytest.raises(CommandFailed, match="Clustering is off"):
            _run(command)


def test_celery_tasks_send_heartbeats_and_gossip(seeded, network):
    seeded("node-2")
    before = network.requests

    tasks.gossip()
    tasks.heartbeat(later_argument=1)

    assert network.requests >= before + 2
    assert tasks.gossip.name == "cluster.tasks.gossip"
    assert tasks.heartbeat.name == "cluster.tasks.heartbeat"
    assert tasks.gossip.expires <= 1
    assert tasks.heartbeat.expires <= 5


def test_metrics_count_nodes_in_every_state(seeded):
    seeded("node-2", "node-3")
    Node.objects.filter(node_id="node-2").update(liveness="failed")
    selectors.invalidate_cache()

    assert selectors.node_counts() == {
        "starting": 0,
        "joining": 0,
        "active": 2,
        "leaving": 0,
        "failed": 1,
    }


@pytest.mark.parametrize(
    ("advertised", "seeds", "found"),
    [
        ("0.0.0.0:9001", [], ["cluster.E001"]),
        ("127.0.0.1:9001", ["10.0.0.2:9001"], ["cluster.W001"]),
        ("127.0.0.1:9001", ["127.0.0.1:9011"], []),
        ("10.0.0.1:9001", ["10.0.0.2:9001"], []),
    ],
)
def test_system_check_reports_unusable_addresses(settings, advertised, seeds, found):
    settings.RS3GW_CLUSTER_ADVERTISE_ADDR = advertised
    settings.RS3GW_CLUSTER_SEED_NODES = seeds

    assert [message.id for message in checks.check_addresses(None)] == found
    settings.RS3GW_CLUSTER_ENABLED = False
    assert checks.check_addresses(None) == []


def test_node_class_starts_lists_members_and_leaves(seeded):
    seeded("node-2")
    node = services.Node(cluster_config())

    assert node.start().state is NodeState.ACTIVE
    assert [n.node_id for n in node.get_members()] == ["node-1", "node-2"]
    assert node.get_health().total_nodes == 2
    assert node.leave() == ["node-2"]
    assert member_table.own_row().state == Lifecycle.LEFT
    other = ClusterConfig(node_id="node-1", advertise_addr="node-1:9001", bind_addr="a:1")
    with pytest.raises(ConfigError, match="bind_addr, seed_nodes"):
        services.Node(other)
