"""The findings about the region's nodes as a whole, and about what waits for a decision."""

from datetime import timedelta

import pytest

from cluster import selectors as cluster
from cluster.core import region_wide_settings
from cluster.services import foreign_seeds, join_tokens
from replication.log.status import failures
from replication.log.writes import bucket_consistency
from rs3gw.common import clock
from rs3gw.conditions.core.finding_lists import worst_first
from rs3gw.conditions.findings.assessment import assess
from rs3gw.conditions.findings.cluster_findings import cluster_findings
from rs3gw.conditions.findings.core.headline_and_findings import list_problems
from rs3gw.monitoring.core.state_facts import NodeFacts

pytestmark = pytest.mark.usefixtures("node")


def member(node_id, **facts):
    return NodeFacts(node_id=node_id, state="Active", tone="ok", **facts)


@pytest.fixture
def without_quorum(settings, monkeypatch):
    settings.RS3GW_REPLICATION_MODE = "quorum"
    monkeypatch.setattr(cluster, "is_quorum_available", lambda: False)


def test_lost_quorum_outranks_lost_node(without_quorum):
    nodes = [member("a"), member("b", is_up=False), member("c", is_up=False)]

    refused, down = worst_first(
        [*list_problems(nodes, [], clock.utcnow()), *cluster_findings(nodes)]
    )

    assert "this node refuses writes" in refused.headline
    assert refused.detail.startswith("1 of 3")
    assert "do not answer" in down.headline


def test_suspect_node_does_not_count_as_reachable(without_quorum):
    [refused] = cluster_findings([member("a"), member("b", is_suspect=True)])

    assert refused.detail.startswith("1 of 2")


def test_async_writes_need_no_quorum(without_quorum, settings):
    settings.RS3GW_REPLICATION_MODE = "async"

    assert cluster_findings([member("a"), member("b", is_up=False)]) == []


def test_degraded_synchronous_bucket_is_reported(monkeypatch):
    monkeypatch.setattr(bucket_consistency, "degraded_buckets", lambda: ["photos", "b", "c", "d"])
    said = assess().headline

    assert (said.tone, said.headline) == (
        "bad",
        "Synchronous buckets accept writes without waiting for a node that is down",
    )
    assert said.detail.startswith("photos, b, c and others")


def test_diverged_index_is_reported(monkeypatch):
    monkeypatch.setattr(failures, "divergent_peer", lambda: "us-east-1-2")

    assert assess().headline.headline == "This node and us-east-1-2 have different data"


@pytest.mark.parametrize(("count", "words"), [(1, "1 new node waits"), (2, "2 new nodes wait")])
def test_pending_node_is_reported(monkeypatch, count, words):
    monkeypatch.setattr(join_tokens, "waiting_count", lambda: count)

    assert assess().headline.headline == f"{words} for approval"


def test_seed_of_another_cluster_is_reported(monkeypatch):
    warning = "The seed node b:9001 belongs to another cluster."
    monkeypatch.setattr(foreign_seeds, "seed_warnings", lambda: [warning])
    said = assess().headline

    assert (said.tone, said.headline) == ("bad", "A seed node belongs to another cluster")
    assert "b:9001" in said.detail


def test_settings_mismatch_between_nodes_is_reported(monkeypatch):
    difference = "RS3GW_REPLICATION_MODE is quorum on a."
    monkeypatch.setattr(region_wide_settings, "describe", lambda _: difference)
    said = assess().headline

    assert said.headline == "Nodes of this region have different settings for confirming writes"
    assert said.detail.startswith(difference)


def test_decisions_are_sorted_by_severity_and_each_has_an_action(monkeypatch):
    conflicts = failures.OpenConflicts(count=3, oldest_at=clock.utcnow() - timedelta(hours=2))
    monkeypatch.setattr(failures, "open_conflicts", lambda: conflicts)
    monkeypatch.setattr(failures, "quarantined_count", lambda: 1)
    monkeypatch.setattr(failures, "held_deletes", lambda: 9)
    monkeypatch.setattr(join_tokens, "waiting_count", lambda: 1)
    found = assess().all_findings

    assert [one.tone for one in found] == ["bad", "warn", "warn", "info"]
    assert sorted(one.value for one in found) == [1, 1, 3, 9]
    assert all(one.buttons for one in found)


def test_link_to_something_that_a_node_owns_names_that_node(console, monkeypatch):
    monkeypatch.setattr(failures, "held_deletes", lambda: 9)
    monkeypatch.setattr(failures, "quarantined_count", lambda: 1)
    page = console.get("/admin/").text
    quarantine = "/admin/node/node-1/replication/quarantinedversion/"

    assert f'href="{quarantine}">Decide<' in page
    assert console.get(quarantine).status_code == 200
    assert 'href="/admin/replication/deletehold/?state__exact=held">Decide<' in page
