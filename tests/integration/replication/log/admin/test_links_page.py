"""Peer links and backpressure in the admin, REST and metrics."""

import pytest
from django.urls import reverse

from replication.log.core.circuit_breaker import Outcome
from replication.log.sending import link_breakers
from replication.models import Lane, LinkTraffic, PeerLink
from rs3gw.audit.models import AuditEntry
from rs3gw.monitoring import prometheus_metrics

KEY = link_breakers.member_key("node-2", LinkTraffic.DATA)


@pytest.fixture
def refused(node):
    """A link whose destination does not know this node."""
    Lane.objects.create(destination_kind="member", destination="node-2")
    link_breakers.ensure_rows()
    link_breakers.record_outcome(KEY, Outcome.CONFIG_ERROR, "node-2 answered 401")
    return PeerLink.objects.get(destination="node-2", traffic="data")


def act(console, link, action, **fields):
    url = reverse("admin:replication_peerlink_changelist")
    data = {"action": action, "_selected_action": [link.pk], **fields}
    return console.post(url, data, follow=True)


def test_page_shows_blocked_peer_and_reason(console, refused):
    page = console.get(reverse("admin:replication_peerlink_changelist")).content.decode()
    assert "Not sending" in page
    assert "It refuses this node" in page
    assert "node-2 answered 401" in page


def test_admin_overrides_circuit_breaker_and_clears_the_override(console, refused):
    page = act(console, refused, "force_closed", minutes="5").content.decode()
    assert "forced on for 5 minutes: 1" in page
    refused.refresh_from_db()
    assert (refused.force, refused.force_by) == ("closed", "olga")
    act(console, refused, "free")
    refused.refresh_from_db()
    assert refused.force == ""
    assert "Enter 1 to 10080" in act(console, refused, "force_open", minutes="0").content.decode()


def test_rest_lists_peer_links_and_forces_circuit_breaker_open(console, refused):
    found = console.get("/api/cluster/links").json()["links"]
    assert [(link["traffic"], link["state"]) for link in found] == [
        ("control", "closed"),
        ("data", "open"),
    ]
    wish = {"destination": "node-2", "wish": "open", "seconds": 60, "traffic": "control"}
    answer = console.post("/api/cluster/links", wish, content_type="application/json")
    assert answer.json()["effective_state"] == "open"
    wish["destination"] = "nobody"
    answer = console.post("/api/cluster/links", wish, content_type="application/json")
    assert answer.status_code == 404


def test_overview_and_metrics_report_blocked_link(console, refused):
    assert "Nothing is sent to node-2 until you act" in console.get("/admin/").content.decode()
    page = prometheus_metrics.render_metrics().decode()
    assert 'rs3gw_breaker_state{destination="node-2",kind="member",traffic="data"} 2.0' in page
    assert "rs3gw_backlog_events 0.0" in page


def test_bucket_backpressure_is_set_by_rest_and_on_its_page(console, bucket):
    url = "/api/buckets/photos/backpressure"
    assert console.get(url).json() == {}
    given = {"policy": "reject", "hard_age_seconds": 30}
    assert console.put(url, given, content_type="application/json").json() == given
    bad = console.put(url, {"policy": "x"}, content_type="application/json")
    assert (bad.status_code, "none, delay or reject" in bad.json()["message"]) == (400, True)
    data = {"action": "set_backpressure", "_selected_action": [bucket.pk], "policy": "delay"}
    console.post(reverse("admin:storage_bucket_changelist"), data)
    assert console.get(url).json() == {"policy": "delay", "hard_age_seconds": 30}
    shown = console.get(reverse("admin:bucket-settings", query={"bucket": "photos"}))
    assert "or 30 s behind: delay writes" in shown.content.decode()
    assert console.delete(url).status_code == 204
    assert console.get(url).json() == {}


def test_link_is_paused_and_resumed_in_its_list(console, refused):
    page = act(console, refused, "pause").text
    assert "Paused copying to node-2." in page and ">Paused<" in page
    assert Lane.objects.get().state == "paused"

    assert ">Paused<" not in act(console, refused, "resume").text
    assert Lane.objects.get().state == "running"
    assert [str(entry) for entry in AuditEntry.objects.all()] == ["Link › resume", "Link › pause"]
