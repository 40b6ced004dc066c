"""What only one member finds is part of every node's verdict."""

import json
from dataclasses import replace

import pytest
from django.db import connection
from django.test.utils import CaptureQueriesContext

from cluster import certificates
from cluster import selectors as cluster
from cluster.errors import PeerUnreachable
from cluster.transport import PeerClient, PeerResponse
from replication.regions.sync_status import canaries
from replication.regions.sync_status.core.in_sync import Evidence, SyncVerdict
from rs3gw.alerts import measuring, selectors, tasks
from rs3gw.common import commit_detection, live_columns
from rs3gw.monitoring import member_findings


def finding(name, about=""):
    return {"id": name, "tone": "bad", "values": {about: 1}, "headline": "Bad", "detail": "Why."}


@pytest.fixture
def member(node, monkeypatch):
    """Let node-2 gossip some findings, and answer with others; None is no answer."""
    own = cluster.self_info()
    other = replace(own, node_id="node-2", is_self=False, address="127.0.0.1:9")
    monkeypatch.setattr(cluster, "members", lambda: [own, other])

    def report(gossiped, answered=None):
        def request(_client, _method, target, **_):
            if answered is None or target != member_findings.FINDINGS.path:
                raise PeerUnreachable("Connection refused.")
            return PeerResponse(status=200, headers=None, body=json.dumps(answered).encode())

        monkeypatch.setattr(PeerClient, "request", request)
        member_findings.SECTION.receive("node-2", gossiped)

    return report


def test_region_that_only_a_member_has_lost_is_shown_everywhere(member, api, console, monkeypatch):
    in_sync = SyncVerdict(is_in_sync=True, reasons=())
    link = canaries.LinkSyncStatus(
        kind="region", destination="eu-west-1", evidence=Evidence(), truth=in_sync
    )
    monkeypatch.setattr(canaries, "link_statuses_after_grace", lambda: [link])
    member([finding("region_lost", "eu-west-1")])

    [found] = api.get("/api/overview").json()["findings"]
    assert (found["id"], found["level"]) == ("region_lost", "critical")
    assert (found["node"], found["subjects"]) == ("node-2", ["eu-west-1"])
    assert "node-2 reports: Bad" in console.get("/admin/").text
    assert 'rs3gw_condition_level{id="region_lost"} 2.0' in console.get("/metrics").text
    [sync] = api.get("/api/cluster/sync").json()["links"]
    assert (sync["is_in_sync"], sync["conditions"]) == (False, ["region_lost"])
    tasks.watch()
    assert [alert.rule.name for alert in selectors.firing_alerts()] == ["Rs3gwRegionLost"]
    assert member_findings.SECTION.produce() == [], "two nodes would keep it alive for ever"
    live_columns.write_all()


def test_finding_that_has_ended_since_its_report_is_not_shown(member, api, monkeypatch):
    patient = replace(member_findings.FINDINGS, timeout_seconds=60)
    monkeypatch.setattr(member_findings, "FINDINGS", patient)
    member([finding("writes_fail")], answered=[])
    assert api.get("/api/overview").json()["id"] == "all_clear"


def test_member_that_can_no_longer_gossip_is_asked(member, api, monkeypatch):
    patient = replace(member_findings.FINDINGS, timeout_seconds=60)
    monkeypatch.setattr(member_findings, "FINDINGS", patient)
    member([], answered=[finding("writes_fail")])
    monkeypatch.setattr(member_findings, "SILENT_AFTER_SECONDS", -1)
    assert api.get("/api/overview").json()["id"] == "writes_fail"


@pytest.mark.parametrize("name", ["writes_fail", "of_a_later_release"])
def test_own_trouble_of_a_member_is_shown_and_left_to_its_alerts(member, api, name):
    member([finding(name)])
    assert api.get("/api/overview").json()["id"] == name
    assert (name, "") not in measuring.measure_all()


@pytest.mark.parametrize("section", [None, "x", [{}], [finding("parked") | {"tone": "?"}]])
def test_malformed_report_is_ignored(member, api, section):
    member(section)
    assert api.get("/api/overview").json()["level"] == "ok"


def test_expiring_certificate_is_announced_to_members(node, monkeypatch):
    monkeypatch.setattr(certificates, "expiry_warning", lambda: "It ends in 5 days.")
    tasks.watch()
    [sent] = member_findings.SECTION.produce()
    assert (sent["id"], sent["detail"]) == ("certificate_ends", "It ends in 5 days.")


@pytest.mark.django_db(transaction=True)
def test_idle_worker_assesses_without_the_database(bucket, monkeypatch):
    monkeypatch.setattr(commit_detection, "quiet_marker", lambda: "unchanged")
    measuring.measure_all()
    with CaptureQueriesContext(connection) as queries:
        measuring.measure_all()
    assert [one["sql"] for one in queries] == []
