"""A region that does not answer, and buckets without a copy: on the page, in REST and metrics."""

import json
from dataclasses import replace

import pytest

from cluster import selectors as cluster
from cluster.errors import PeerRefused, PeerUnreachable
from cluster.transport import PeerClient, PeerResponse
from replication.log.core.circuit_breaker import BreakerState, Outcome
from replication.log.core.link_report_format import ReportedLink
from replication.log.sending import link_breakers
from replication.regions.pauses import region_pauses
from replication.regions.region_endpoints import CONTACT
from replication.regions.sync_status import canaries, contact_file, region_watch, topology
from rs3gw.alerts import alert_registers
from rs3gw.alerts import selectors as alerts
from rs3gw.alerts import services as alert_services
from rs3gw.alerts import tasks as alert_tasks
from rs3gw.alerts.core.decisions import AlertState
from rs3gw.alerts.models import AlertMessage
from rs3gw.command_line import printing
from rs3gw.common import clock, process_state
from rs3gw.common.background_tasks import task_states
from rs3gw.conditions.findings import region_findings
from rs3gw.monitoring import task_list

LOST = "Rs3gwRegionLost"
HEALTHY = {
    "reaches_caller": True,
    "has_paused": False,
    "has_worker": True,
    "nodes": [2, 2],
    "has_objects_at_risk": False,
    "has_parked_changes": False,
    "failure_cause": "",
    "sections": {},
}


@pytest.fixture
def probe(region, monkeypatch, settings):
    """Run two rounds of probes, which get these responses by path; other paths get 404."""
    settings.RS3GW_HEARTBEAT_TIMEOUT_SECONDS = 0.0

    def run(responses):
        def request(_client, _method, target, **_):
            if responses is None:
                raise PeerUnreachable("Connection refused.")
            if isinstance(responses, Exception):
                raise responses
            path = target.partition("?")[0]
            if path not in responses:
                raise PeerRefused("127.0.0.5:9", 404, b"")
            return PeerResponse(status=200, headers=None, body=json.dumps(responses[path]).encode())

        monkeypatch.setattr(PeerClient, "request", request)
        region_watch.probe_regions()
        region_watch.probe_regions()

    yield run
    contact_file.write_contacts({})


def receive_links(**figures):
    link = ReportedLink(kind="region", destination="us-east-1", **figures)
    report = {"links": [link.to_json()], "nodes": [0, 0], "read_through": []}
    topology.LINKS_SECTION.receive("eu-west-1", report)


def overview(api):
    return api.get("/api/overview").json()


def test_silent_region_is_critical_in_every_view(probe, api, console):
    receive_links()
    probe(None)
    found = overview(api)
    assert found["level"] == "critical"
    assert found["headline"].startswith("eu-west-1 has not answered since")
    assert "have not agreed on fail-over" in found["detail"]
    assert next(printing.overview(found)) == f"critical: {found['headline']}"
    page = console.get("/admin/?live").json()["fragments"]
    assert found["headline"] in page["verdict"]
    assert "no contact" in page["map"]
    assert page["map"].count("on time") == 1  # the legend
    metrics = console.get("/metrics").text
    assert "rs3gw_overview_level 2.0" in metrics
    assert 'rs3gw_region_reachable{destination="eu-west-1"} 0.0' in metrics
    assert canaries.link_statuses()[0].truth.reasons == ("eu-west-1 does not answer.",)
    assert [alert.rule.name for alert in alerts.firing_alerts()] == ["Rs3gwRegionLost"]


def test_region_that_returns_with_tls_only_is_shown_with_that_cause(probe, api):
    probe(None)
    probe(PeerRefused("127.0.0.5:9", 400, b"400 Bad Request"))
    alert_services.save_mail("people", recipients=["ops@example.com"], author="olga")
    alert_tasks.watch()

    found = overview(api)
    assert found["headline"] == "eu-west-1 is cut off by a TLS error"
    assert "accepts only TLS" in found["detail"] and "fail" not in found["detail"]
    sent = AlertMessage.objects.get(document__alert__rule=LOST).document
    assert (sent["text"], sent["alert"]["cause"]) == (found["headline"], "tls")


def test_lost_region_stays_lost_over_restart_until_it_answers(probe, api):
    probe(None)
    process_state.reset()
    assert overview(api)["level"] == "critical"
    probe({CONTACT.path: HEALTHY})
    assert overview(api)["level"] == "ok"


@pytest.mark.parametrize(
    ("change", "level", "words"),
    [
        ({"reaches_caller": False}, "critical", "cannot reach this region"),
        ({"reaches_caller": False, "failure_cause": "tls"}, "critical", "a TLS error"),
        ({"has_worker": False}, "critical", "its workers are down"),
        ({"has_paused": True}, "ok", "has paused replication"),
        ({"has_objects_at_risk": True}, "warning", "eu-west-1 has lost copies of some objects"),
        ({"nodes": [1, 2]}, "ok", "has 1 of 2 nodes up"),
    ],
)
def test_response_of_region_decides_headline(probe, api, change, level, words):
    probe({CONTACT.path: HEALTHY | change})
    found = overview(api)
    assert found["level"] == level
    assert words in found["headline"]


def test_delay_in_an_old_report_of_a_region_is_unknown(probe, api, monkeypatch):
    probe({CONTACT.path: HEALTHY})
    receive_links(waiting=7, lag_seconds=60)
    assert [one["id"] for one in overview(api)["findings"]] == ["behind_region"]
    monkeypatch.setattr(region_findings, "REPORT_STALE_SECONDS", -1)
    assert [one["id"] for one in overview(api)["findings"]] == ["region_unchecked"]


def test_idle_link_to_a_region_closes_when_the_region_answers(probe):
    key = link_breakers.region_key("eu-west-1")
    for _ in range(link_breakers.breaker_limits().failures_in_row):
        link_breakers.record_outcome(key, Outcome.UNREACHABLE)
    probe(None)
    assert link_breakers.get(key).state is BreakerState.OPEN
    probe({CONTACT.path: HEALTHY})
    assert link_breakers.get(key).state is BreakerState.CLOSED


def test_paused_region_is_not_critical(probe, api, region):
    probe(None)
    region_pauses.pause([region], author="olga")
    found = overview(api)
    assert (found["level"], found["regions"][0]["state"]) == ("ok", "paused")
    assert "is paused" in found["headline"]


def test_old_report_of_region_is_not_green(region, console, monkeypatch):
    receive_links()
    monotonic = clock.monotonic
    monkeypatch.setattr(clock, "monotonic", lambda: monotonic() + 120)
    drawing = console.get("/admin/?live").json()["fragments"]["map"]
    assert "unknown, reported 2 min ago" in drawing


def test_bucket_without_copy_is_warning_unless_rule_leads_here(probe, api, bucket):
    probe({CONTACT.path: HEALTHY})
    found = overview(api)
    assert (found["level"], found["buckets_without_remote_copy"]) == ("warning", ["photos"])
    assert found["headline"] == "1 of 1 bucket has no copy in another region"
    rule = {"from": ["eu-west-1", "pictures"], "to": ["us-east-1", "photos"]}
    rules = {"rules": [rule | {"forwards": False, "changes_bodies": False}]}
    process_state.reset()
    probe({CONTACT.path: HEALTHY, "/_cluster/rules": rules})
    assert overview(api)["headline"] == "Every bucket has a copy in another region"


def test_region_without_other_region_is_not_warned(api, bucket):
    found = overview(api)
    assert (found["level"], found["buckets_without_remote_copy"]) == ("ok", ["photos"])


@pytest.mark.parametrize(
    ("first_node", "is_sent_here"),
    [("working", False), ("down", True), ("without worker", True)],
)
def test_next_node_reports_lost_region_if_first_node_cannot(
    probe, monkeypatch, first_node, is_sent_here
):
    first = replace(cluster.self_info(), node_id="a-node")
    up = [cluster.self_info()] if first_node == "down" else [first, cluster.self_info()]
    monkeypatch.setattr(cluster, "routable", lambda: up)
    state = "stopped" if first_node == "without worker" else "idle"
    tasks = [replace(task, state=state) for task in task_states.local_statuses()]
    monkeypatch.setattr(task_list, "tasks_of_node", {"a-node": tasks}.get)
    alert_services.save_mail("ops", recipients=["ops@example.org"], author="olga")

    probe(None)
    alert_tasks.watch()

    assert AlertMessage.objects.filter(document__alert__rule=LOST).count() == is_sent_here


def test_restarted_node_does_not_end_or_repeat_alert_of_lost_region(probe):
    alert_services.save_mail("ops", recipients=["ops@example.org"], author="olga")
    now = clock.now()
    sent_by_other_node = AlertState(rule=LOST, about="eu-west-1", since=now - 600, told_at=now - 60)
    alert_registers.put_alert_state(sent_by_other_node)

    alert_tasks.watch()
    probe(None)

    assert [alert.rule.name for alert in alerts.firing_alerts()] == [LOST]
    assert not AlertMessage.objects.exists()
