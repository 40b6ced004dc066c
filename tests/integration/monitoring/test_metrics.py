"""The metrics page and the health checks."""

import base64
from dataclasses import replace

import pytest
from django.db import OperationalError
from django.test import Client

from cluster import selectors as cluster
from cluster.core.node import Lifecycle, NodeState
from rs3gw.storage.models import ConflictCount
from tests.helpers.fixtures.operator_node import PASSWORD

SPECIFIED = {
    "rs3gw_cluster_nodes_total": "gauge",
    "rs3gw_replication_events_total": "counter",
    "rs3gw_replication_lag_seconds": "gauge",
    "rs3gw_replication_bandwidth_bytes_per_sec": "gauge",
    "rs3gw_conflicts_total": "counter",
    "rs3gw_conflicts_resolved_total": "counter",
}


@pytest.fixture
def scraper(node, settings):
    settings.RS3GW_METRICS_TOKEN = "scrape me"
    return Client(headers={"Authorization": "Bearer scrape me"})


def scrape(scraper):
    answer = scraper.get("/metrics")
    assert answer.status_code == 200
    return answer.content.decode()


@pytest.mark.parametrize("name", sorted(SPECIFIED))
def test_every_specified_metric_is_exported_with_its_type(scraper, name):
    page = scrape(scraper)

    assert f"# TYPE {name} {SPECIFIED[name]}" in page
    assert any(line.startswith((f"{name} ", f"{name}{{")) for line in page.splitlines())


def test_node_count_is_exported_for_every_state(scraper):
    page = scrape(scraper)

    for state in NodeState:
        count = 1 if state == NodeState.ACTIVE else 0
        assert f'rs3gw_cluster_nodes_total{{state="{state.value}"}} {count}.0' in page


def test_metric_values_come_from_the_database(scraper, lane, make_events, park):
    park(make_events(3, age_seconds=30)[:1])
    ConflictCount.objects.create(strategy="last_write_wins", detected=42, resolved=41)
    page = scrape(scraper)
    labels = 'destination="node-2",kind="member"'

    assert 'rs3gw_conflicts_total{strategy="last_write_wins"} 42.0' in page
    assert "rs3gw_conflicts_resolved_total 41.0" in page
    assert f"rs3gw_replication_events_parked{{{labels}}} 1.0" in page or (
        'rs3gw_replication_events_parked{kind="member",destination="node-2"} 1.0' in page
    )
    lag = next(
        line for line in page.splitlines() if line.startswith("rs3gw_replication_lag_seconds ")
    )
    assert float(lag.split()[1]) >= 29


def test_metric_names_are_unique(scraper):
    types = [line for line in scrape(scraper).splitlines() if line.startswith("# TYPE")]

    assert len(types) == len(set(types))


@pytest.mark.parametrize("given", ["", "Bearer wrong", "Bearer ", "Bearer", "Token nope"])
def test_metrics_require_authentication(node, settings, given):
    settings.RS3GW_METRICS_TOKEN = "scrape me"
    headers = {"Authorization": given} if given else {}

    assert Client(headers=headers).get("/metrics").status_code == 401


def test_empty_metrics_token_grants_no_access(node, settings):
    settings.RS3GW_METRICS_TOKEN = ""

    assert Client(headers={"Authorization": "Bearer "}).get("/metrics").status_code == 401


def test_staff_can_read_metrics_with_any_accept_header(operator):
    given = base64.b64encode(f"olga:{PASSWORD}".encode()).decode()
    staff = Client(
        headers={"Authorization": f"Basic {given}", "Accept": "application/openmetrics-text"}
    )
    answer = staff.get("/metrics")

    assert answer.status_code == 200
    assert answer["Content-Type"].startswith("text/plain; version=0.0.4")


@pytest.mark.parametrize("path", ["/healthz/live", "/healthz/ready", "/healthz/ready/"])
def test_healthy_node_returns_ok_without_login(client, node, path):
    answer = client.get(path)

    assert (answer.status_code, answer.content) == (200, b"ok")


def test_node_without_its_database_is_alive_but_not_ready(client, node, monkeypatch):
    def fail(*_):
        raise OperationalError("gone")

    with monkeypatch.context() as patch:
        patch.setattr("rs3gw.monitoring.health_checks.connection.cursor", fail)
        assert client.get("/healthz/live").status_code == 200
        answer = client.get("/healthz/ready")

    assert (answer.status_code, answer.content) == (503, b"database")


def test_joining_node_is_not_ready_and_names_awaited_peer(client, node, monkeypatch):
    waits = replace(
        cluster.self_info(),
        state=NodeState.JOINING,
        lifecycle=Lifecycle.JOINING,
        is_member=False,
        metadata={"rs3gw.awaits": "1:node-2"},
    )
    monkeypatch.setattr(cluster, "self_info", lambda: waits)

    answer = client.get("/healthz/ready")

    assert answer.status_code == 503
    assert answer.content.startswith(b"joining: It waits for node-2, which may have the only copy")


@pytest.mark.parametrize("state", [NodeState.JOINING, NodeState.LEAVING])
def test_joining_or_leaving_node_is_not_ready(client, node, monkeypatch, state):
    own = replace(cluster.self_info(), state=state)
    monkeypatch.setattr(cluster, "self_info", lambda: own)
    answer = client.get("/healthz/ready")

    assert (answer.status_code, answer.content.decode()) == (503, state.value)


def test_health_and_metrics_accept_hosts_that_admin_refuses(client, settings):
    settings.ALLOWED_HOSTS = ["admin.example.com"]
    ask = {
        path: client.get(path, headers={"host": "10.0.0.7"})
        for path in ("/healthz/live", "/metrics")
    }
    assert [answer.status_code for answer in ask.values()] == [200, 401]
    assert client.get("/admin/login/", headers={"host": "10.0.0.7"}).status_code == 400
