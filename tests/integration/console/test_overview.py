"""The overview, running jobs and the last hour: content, permissions and query counts."""

import re
from dataclasses import replace
from datetime import timedelta
from types import SimpleNamespace

import pytest
from cryptography import x509
from cryptography.hazmat.primitives.asymmetric import ed25519
from cryptography.hazmat.primitives.serialization import Encoding
from django.contrib.auth import get_user_model
from django.db import connection
from django.test.utils import CaptureQueriesContext
from django.urls import reverse

from cluster import selectors as cluster_selectors
from cluster.models import Node
from cluster.services import worker_signs
from replication.log.core.link_report_format import ReportedLink
from replication.log.sending import throttling
from replication.log.sending.lanes import ensure_lanes
from replication.log.status import link_reports, link_samples
from replication.log.writes import bandwidth_limits, bucket_writes, member_backlog
from replication.models import (
    BandwidthLimit,
    BucketReplicationConfig,
    CopyJob,
    Delivery,
    HealingJob,
    JobState,
    Lane,
    NodeSample,
)
from replication.regions.connections import region_writes
from replication.regions.rules import rule_writes
from replication.regions.sync_status import rule_statuses, topology
from rs3gw.common import clock, process_state
from rs3gw.storage.models import Bucket
from rs3gw.storage.tasks import measure_buckets

BACK = {"HTTP_REFERER": "http://testserver/admin/?links=all"}


@pytest.fixture
def region(node):
    """An unreachable region: nothing listens at its endpoint."""
    return region_writes.save_region(
        name="eu-west-1", endpoints=["127.0.0.1:9"], pairing_key="p" * 40, author="olga"
    )


def live(console):
    return console.get("/admin/?live").json()["fragments"]


def test_pausing_replication_link_offers_undo(console, lane):
    named = {"link": "member:node-2"}
    answer = console.post(reverse("admin:link", args=["pause"]), named, **BACK)
    assert answer["Location"] == BACK["HTTP_REFERER"]
    page = console.get("/admin/").content.decode()
    assert "Paused the link to node-2." in page
    assert "Paused by olga since" in page
    undo = reverse("admin:link", args=["resume"])
    assert f'formaction="{undo}" name="link" value="member:node-2" data-stay>Undo' in page
    console.post(undo, named, HTTP_REFERER="http://elsewhere.example/")
    lane.refresh_from_db()
    assert lane.state == "running"


def test_overview_headline_offers_to_suspend_saturated_bandwidth_limit(
    console, region, bucket, make_events
):
    rule_writes.save_rule(name="out", bucket="photos", region=region)
    ensure_lanes()
    BucketReplicationConfig.objects.update(selects_since_ms=0)
    make_events(40, age_seconds=70)
    bandwidth_limits.save_limit(scope="region", name="eu-west-1", bytes_per_second=1_000_000)
    now = clock.utcnow()
    Lane.objects.update(cursor=999, rate_bytes_per_second=990_000, last_success_at=now)
    throttling.clear_limit_cache()
    verdict = live(console)["verdict"]
    assert "s behind: 40 changes (40.0 KiB) waiting" in verdict
    assert "Lift limit for 1 hour" in verdict
    url = reverse("admin:limit", args=["lift"])
    console.post(url, {"limit": "region/eu-west-1"})
    assert BandwidthLimit.objects.get().lifted_until > clock.utcnow() + timedelta(minutes=50)
    console.post(reverse("admin:limit", args=["restore"]), {"limit": "region/eu-west-1"})
    assert BandwidthLimit.objects.get().lifted_until is None
    console.post(url, {"limit": "region/nowhere"})
    assert "There is no region" in console.get("/admin/").content.decode()


@pytest.mark.parametrize(
    ("limits", "named"),
    [
        ({"photos": [500_000]}, "rule/photos-0"),
        ({"photos": [500_000], "mirrored": [0], "slower": [2000]}, "rule/photos-0"),
        ({"photos": [0], "slower": [2000]}, ""),
        ({"photos": [2000, 0]}, ""),
    ],
)
def test_overview_names_the_limit_of_the_rule_whose_changes_wait(
    console, region, bucket, make_events, limits, named
):
    for name, rates in limits.items():
        for number, rate in enumerate(rates):
            rule_writes.save_rule(
                name=f"{name}-{number}", bucket=name, region=region, bandwidth_bytes_per_second=rate
            )
    ensure_lanes()
    BucketReplicationConfig.objects.update(selects_since_ms=0)
    now, lane = clock.utcnow(), Lane.objects.get(destination=region.name, shard=0)
    Delivery.objects.bulk_create(
        Delivery(lane=lane, event=event, state="retry", stream="photos-0", created_at=now)
        for event in make_events(9, age_seconds=70)
    )
    Lane.objects.update(cursor=2000, rate_bytes_per_second=490_000, last_success_at=now)

    verdict = live(console)["verdict"]

    assert "behind: 9 changes" in verdict
    assert ("The bandwidth limit of 488.3 KiB/s slows it down" in verdict) == bool(named)
    assert re.findall(r'name="limit" value="(.*?)"', verdict) == ([named] if named else [])


def test_deliveries_parked_for_same_cause_are_retried_together(console, make_events, park):
    refused = park(make_events(3))
    Delivery.objects.update(cause="config_error")
    other = park(make_events(1, start=2000))[0]
    needs = live(console)["needs"]
    assert "<h3><bdi>node-2 refuses our key</bdi></h3>" in needs
    assert "3 changes wait since" in needs
    assert "cause=config_error&amp;state=parked" in needs
    named = "member:node-2:config_error"
    assert f'value="{named}"' in needs
    console.post(reverse("admin:parked", args=["retry"]), {"delivery": named})
    states = [type(row).objects.get(pk=row.pk).state for row in [*refused, other]]
    assert states == ["retry", "retry", "retry", "parked"]


def test_stopped_worker_is_reported_in_headline(console, lane, monkeypatch):
    assert link_samples.write_samples(clock.utcnow() - timedelta(minutes=10))
    later = clock.monotonic() + 3600
    monkeypatch.setattr(clock, "monotonic", lambda: 0.0)  # The node has just started.
    assert "worker" not in live(console)["verdict"]
    monkeypatch.setattr(clock, "monotonic", lambda: later)
    assert "Replication stopped: the worker has been down since" in live(console)["verdict"]


@pytest.fixture
def jobs(node):
    now = clock.utcnow()
    copy = CopyJob.objects.create(
        name="verify:eu-west-1",
        kind="verify",
        region="eu-west-1",
        total_objects=100,
        done_objects=25,
        total_bytes=1000,
        done_bytes=250,
        worked_seconds=10,
        started_at=now,
        changed_by="<b>olga</b>",
    )
    return copy, HealingJob.objects.create(kind="scrub", total_bytes=10, started_at=now)


def test_all_jobs_are_listed_and_controlled_on_one_page(console, jobs):
    page = console.get(reverse("admin:work")).content.decode()
    assert "250 B of 1000 B" in page
    assert "30 s left" in page
    assert "<b>olga" not in page
    copy, scrub = jobs
    listed = {work["work_id"]: work for work in console.get("/api/work/").json()}
    assert listed[f"copy-{copy.name}"]["seconds_left"] == 30
    assert listed[f"healing-{scrub.pk}"]["actions"] == ["pause", "cancel"]
    paused = console.post(f"/api/work/healing-{scrub.pk}/pause/").json()
    assert (paused["state"], paused["actions"]) == ("paused", ["resume", "cancel"])
    assert console.post(f"/api/work/healing-{scrub.pk}/pause/").status_code == 400
    assert console.post("/api/work/healing-x/pause/").status_code == 404
    console.post(reverse("admin:work-action", args=["cancel"]), {"work": f"healing-{scrub.pk}"})
    scrub.refresh_from_db()
    assert scrub.state == JobState.CANCELLED
    assert console.get("/api/work/").json()[-1]["state"] == "cancelled"


def test_viewer_cannot_control_links_or_jobs(client, jobs):
    viewer = get_user_model().objects.create_user("vera", password="look only 42", is_staff=True)
    client.force_login(viewer)
    page = client.get(reverse("admin:work")).content.decode()
    assert "Pause" not in page
    named = {"work": f"healing-{jobs[1].pk}"}
    assert client.post(reverse("admin:work-action", args=["pause"]), named).status_code == 403
    assert client.post(f"/api/work/healing-{jobs[1].pk}/pause/").status_code == 403
    limit = reverse("admin:limit", args=["lift"])
    assert client.post(limit, {"limit": "node/"}).status_code == 403


def test_rest_returns_link_history_of_last_hour(console, lane, make_events):
    make_events(5, age_seconds=30)
    found = console.get("/api/cluster/history/").json()
    assert (found["links"], found["at"][-1] - found["at"][0]) == ([], 3600)
    link_samples.write_samples(clock.utcnow() - timedelta(minutes=2))
    link_samples.write_samples()
    found = console.get("/api/cluster/history/?seconds=900").json()
    assert found["step_seconds"] == 60
    assert found["whole"]["waiting"][-3:] == [5, None, 5]
    assert found["links"][0]["destination"] == "node-2"
    assert found["links"][0]["lag_seconds"][-1] == pytest.approx(30, abs=20)
    day = console.get("/api/cluster/history/?seconds=86400").json()
    assert (day["step_seconds"], day["whole"]["waiting"][-1]) == (900, 5)
    assert console.get("/api/cluster/history/?seconds=1").status_code == 400


@pytest.mark.usefixtures("lasting_caches")
def test_query_count_does_not_grow_with_links(console, region, make_events, park):
    """The map becomes a matrix on the way, and the table shows the worst links only."""

    def cost():
        console.get("/admin/")
        throttling.clear_limit_cache()
        member_backlog.cached.forget()
        with CaptureQueriesContext(connection) as captured:
            page = console.get("/admin/").content.decode()
        return len(captured), page

    def grow(names):
        for name in names:
            region_writes.save_region(name=name, endpoints=["127.0.0.1:9"], pairing_key="k" * 40)
            Lane.objects.create(destination_kind="region", destination=name)

    grow(["few-0", "few-1"])
    park(make_events(2))
    link_samples.write_samples()
    few, page = cost()
    assert 'class="map wide"' in page
    grow(f"many-{number:02}" for number in range(40))
    park(make_events(60, start=3000))
    NodeSample.objects.all().delete()
    link_samples.write_samples()
    many, page = cost()
    assert 'class="matrix"' in page
    assert "more links, none in a worse state" in page
    assert many <= few <= 140


@pytest.fixture
def late(region, settings):
    """Return a late link to the region, which the member node-2 has reported."""
    settings.RS3GW_CLUSTER_ENABLED = True
    now = clock.utcnow()
    for name, is_self in (("node-1", True), ("node-2", False)):
        Node.objects.create(
            node_id=name,
            region="us-east-1",
            address="127.0.0.2:9",
            state="active",
            is_self=is_self,
            is_member=True,
            admin_url="https://node-2.example/admin/",
            last_seen=now,
            state_changed_at=now,
        )
    process_state.reset()
    link = ReportedLink(kind="region", destination="eu-west-1", waiting=7, lag_seconds=60)
    link_reports.SECTION.receive("node-2", [link.to_json()])
    return link


def test_overview_shows_links_of_other_nodes_and_regions(console, late):
    link_reports.SECTION.receive("node-2", "nonsense")
    parts = live(console)
    assert "eu-west-1 is 60 s behind: 7 changes waiting" in parts["verdict"]
    assert 'formaction="/admin/node/node-2/links/pause/"' in parts["links"]
    assert "node-2.example" not in str(parts)
    assert "<bdi>node-2</bdi>" in parts["links"]
    answer = {"links": [replace(late, destination="us-east-1").to_json()], "nodes": [2, 3]}
    topology.LINKS_SECTION.receive("eu-west-1", answer | {"read_through": []})
    picture = live(console)["map"]
    assert "2 of 3 nodes up" in picture
    assert "eu-west-1 to us-east-1: behind, 7 changes waiting" in picture
    link_samples.write_samples()
    assert NodeSample.objects.get().waiting >= 7


def test_reported_delay_ends_with_the_next_report(console, late):
    assert "60 s behind" in live(console)["verdict"]
    link_reports.SECTION.receive("node-2", [])
    assert "60 s behind" not in live(console)["verdict"]


def test_reported_delay_is_unknown_after_a_restart_of_this_node(console, late):
    process_state.reset()
    assert "60 s behind" not in live(console)["verdict"]


@pytest.mark.parametrize("change", [{"state": "starting"}, {"liveness": "failed"}])
def test_delay_that_a_member_reported_before_it_went_down_is_not_passed_on(console, late, change):
    Node.objects.filter(node_id="node-2").update(**change)
    cluster_selectors.invalidate_cache()
    assert "60 s behind" not in live(console)["verdict"]
    assert topology.links_response("eu-west-1")["links"] == []


def test_delay_that_a_stopped_worker_reported_is_unknown(console, late, monkeypatch):
    monkeypatch.setattr(worker_signs, "members_without_worker", lambda: {"node-2": 40.0})
    parts = live(console)
    assert "60 s behind" not in parts["verdict"]
    assert "Unknown" in parts["links"]


def test_topology_report_for_region_includes_only_links_to_that_region(console, region, bucket):
    rule_writes.save_rule(name="out", bucket="photos", region=region)
    ensure_lanes()
    process_state.reset()
    assert [link[:3] for link in topology.links_response("eu-west-1")["links"]] == [
        ["region", "eu-west-1", "goes"]
    ]
    assert topology.links_response("ap-south-1")["links"] == []


def test_lone_node_gets_one_step_at_a_time_and_no_empty_parts(console, put_object):
    assert "Create a bucket" in live(console)["steps"]
    put_object(bucket_writes.create_bucket(name="photos", owner="root"), "a")
    parts = live(console)
    assert {name for name, html in parts.items() if html.strip()} == {"verdict", "storage", "steps"}
    assert "Schedule backups" in parts["steps"]

    console.post(reverse("admin:checklist", args=["dismiss"]), {"item": "backup"})
    assert "Send alerts to somebody" in live(console)["steps"]


def test_sample_object_is_written_to_replicated_bucket(console, bucket, region):
    url = reverse("admin:test-object")
    assert "Write a test object" in live(console)["steps"]
    bucket_writes.create_bucket(name="backups", owner="root")
    rule_writes.save_rule(name="out", bucket="backups", region=region)
    answer = console.post(url, {"object": "test"}, follow=True)
    assert "Wrote rs3gw-test-object.txt to backups." in answer.content.decode()
    assert live(console)["steps"].strip() == ""
    Bucket.objects.all().delete()
    assert "Create one first" in console.post(url, follow=True).content.decode()


def test_german_browser_gets_the_same_page(console):
    german = console.get("/admin/", HTTP_ACCEPT_LANGUAGE="de")
    assert 'lang="en"' in german.text
    assert "Abmelden" not in german.text and "Log out" in german.text
    assert not re.search(r'[" ]\d+,\d', "".join(re.findall(r"<svg.*?</svg>", german.text, re.S)))


def test_overview_shows_paused_region_and_can_resume_it(console, region):
    Lane.objects.create(destination_kind="region", destination="eu-west-1", cursor=0)
    steer = reverse("admin:region_steer", args=["eu-west-1", "pause"])
    console.post(steer, {"region": "eu-west-1"})
    fragments = live(console)
    assert "Replication to eu-west-1 is paused" in fragments["verdict"]
    assert "Paused by olga since" in fragments["verdict"]
    resume = reverse("admin:resume")
    assert resume in fragments["verdict"] and resume in fragments["links"]
    assert ">Pause<" not in fragments["links"]
    console.post(resume, {"regions": "eu-west-1"})
    assert "paused" not in live(console)["verdict"]


def test_overview_warns_of_a_full_quota_and_disk_like_other_pages(
    console, bucket, put_object, monkeypatch
):
    put_object(bucket, "a")
    console.patch("/api/buckets/photos/", {"quota_objects": 1}, "application/json")
    measure_buckets()
    disk = SimpleNamespace(total=200 << 30, used=95 << 30, free=5 << 30)
    monkeypatch.setattr("shutil.disk_usage", lambda _: disk)
    page = console.get("/admin/").text
    assert "The bucket photos uses 100 % of its quota" in page
    assert "The disk of node-1 is 95 % full" in page
    assert console.get("/admin/nodes/").context["tiles"][-1].value == "95 %"
    assert "rs3gw_disk_used_ratio 0.95" in console.get("/metrics").text


def test_overview_warns_of_expiring_certificate(console, settings, tmp_path):
    settings.RS3GW_TLS_CERT = str(tmp_path / "tls.crt")
    key, name, now = ed25519.Ed25519PrivateKey.generate(), x509.Name([]), clock.utcnow()
    made = x509.CertificateBuilder(name, name, key.public_key(), 1).not_valid_before(now)
    signed = made.not_valid_after(now + timedelta(days=3)).sign(key, None)
    (tmp_path / "tls.crt").write_bytes(signed.public_bytes(Encoding.PEM))
    assert "HTTPS certificate must be renewed" in live(console)["verdict"]


def test_objects_older_than_rule_do_not_count_as_replication_lag(api, region, bucket, make_events):
    (event,) = make_events(1, age_seconds=78)
    rule = rule_writes.save_rule(name="out", bucket="photos", region=region)
    ensure_lanes()
    lane = Lane.objects.get(shard=0)
    Delivery.objects.create(
        lane=lane, event=event, state="retry", stream="large", created_at=clock.utcnow()
    )
    assert api.get("/api/overview").json()["level"] == "ok"
    assert rule_statuses.of_rule(rule.to_rule()).oldest_seconds < 60
