"""Rule previews and outage simulations, by REST, command and admin."""

import json
from datetime import timedelta

import pytest
from django.urls import reverse

from replication.core.filters import ReplicationFilter
from replication.log.errors import ControlError
from replication.log.sending.lanes import ensure_lanes
from replication.log.status import link_samples, rpo_targets
from replication.log.writes import object_writes
from replication.models import BucketReplicationConfig, CopyJob, Lane, ReplicationEventRecord
from replication.regions.connections import region_writes
from replication.regions.region_endpoints import RULES
from replication.regions.rules import rule_preview, rule_writes
from replication.regions.sync_status.core.rule_loops import Edge, Place
from rs3gw.common import clock
from rs3gw.storage.core.objects import ObjectHeaders
from rs3gw.storage.disks import blobs
from tests.helpers.answers import peers_answer
from tests.helpers.command_lines import CommandFailed, call_rs3gw


def ask(console, path, data):
    return console.post(path, json.dumps(data), content_type="application/json")


@pytest.fixture
def region(node):
    """An unreachable region: requests for its free space fail."""
    return region_writes.save_region(
        name="eu-west-1", endpoints=["127.0.0.1:9"], pairing_key="p" * 40, author="olga"
    )


@pytest.fixture
def objects(bucket):
    for key, size in (("logs/a", 5000), ("logs/b", 20), ("photos/c", 9000)):
        body = blobs.stage([b"x" * size])
        headers = ObjectHeaders(tags={"tier": "hot"} if key == "logs/a" else {})
        object_writes.put_object(bucket=bucket, key=key, body=body, headers=headers)
    return bucket


RULE = {"bucket": "photos", "region": "eu-west-1", "bandwidth_bytes_per_second": 2048}


def test_preview_counts_matching_objects_before_rule_is_saved(console, objects, region):
    wanted = {"prefix": "logs/", "size_min": 100}
    found = ask(console, "/api/rules/preview/", {**RULE, "filter": wanted}).json()
    assert (found["objects"], found["size_bytes"], found["left_out"]) == (1, 5000, 2)
    assert [sample["key"] for sample in found["matched"]] == ["logs/a"]
    reasons = {sample["key"]: sample["reason"] for sample in found["unmatched"]}
    assert "smaller" in reasons["logs/b"]
    assert "does not start" in reasons["photos/c"]
    assert 0 < found["wire_bytes"] < 1000
    assert found["seconds_left"] == pytest.approx(found["wire_bytes"] / 2048)
    assert found["is_complete"]
    assert not type(region).objects.get().bucketreplicationconfig_set.exists()


def test_preview_names_objects_matched_by_higher_priority_rule(console, objects, region):
    rule_writes.save_rule(
        name="first",
        bucket="photos",
        region=region,
        priority=9,
        filter=ReplicationFilter.prefix("logs/"),
    )
    found = ask(console, "/api/rules/preview/", RULE).json()
    assert found["overlaps"] == {"first": 2}
    assert found["objects"] == 1
    assert "first" in found["warnings"][0]


def test_preview_of_large_bucket_is_partial(console, objects, region, monkeypatch):
    monkeypatch.setattr(rule_preview, "SECONDS_MAX", -1.0)
    found = ask(console, "/api/rules/preview/", RULE).json()
    assert not found["is_complete"]
    assert found["objects"] == 1


@pytest.mark.parametrize(
    ("wanted", "first_count", "count", "has_verdict"),
    [
        ({"prefix": "photos/c"}, 1, 1, False),
        ({"or": [{"prefix": "photos/"}, {"prefix": "ph"}, {"prefix": "logs/b"}]}, 1, 2, False),
        ({"and": [{"size_min": 1}, {"prefix": "p"}]}, 1, 1, False),
        ({"size_min": 8000}, 0, 1, False),
        ({"not": [{"prefix": "logs/"}]}, 0, 1, False),
        ({"prefix": "music/"}, 0, 0, True),
    ],
)
@pytest.mark.usefixtures("objects", "region")
def test_preview_starts_at_the_prefix_and_judges_only_what_it_saw(
    console, monkeypatch, wanted, first_count, count, has_verdict
):
    whole = ask(console, "/api/rules/preview/", {**RULE, "filter": wanted}).json()
    assert (whole["objects"], whole["left_out"]) == (count, 3 - count)
    monkeypatch.setattr(rule_preview, "SECONDS_MAX", -1.0)
    found = ask(console, "/api/rules/preview/", {**RULE, "filter": wanted}).json()
    assert (found["objects"], found["has_all_matches"]) == (first_count, has_verdict)
    assert ("No object matches" in str(found["warnings"])) == has_verdict


def test_preview_refuses_invalid_rule(console, objects, region):
    answer = ask(console, "/api/rules/preview/", {**RULE, "transforms": [{"kind": "no"}]})
    assert answer.status_code == 400
    assert "transform 1" in answer.json()["message"]


def test_outage_is_simulated_for_nodes_and_regions(console, objects, region):
    rule_writes.save_rule(name="out", bucket="photos", region=region)
    ensure_lanes()
    found = ask(console, "/api/outage/", {"nodes": ["node-1"], "regions": ["eu-west-1"]}).json()
    assert found["region"]["has_majority"] is False
    assert found["weakest"][0]["nodes"] == ["node-1"]
    assert found["regions"][0]["missing_seconds"] >= 3600
    assert found["regions"][0]["missing_bytes"] > 14_000
    unknown = ask(console, "/api/outage/", {"nodes": ["nobody"]})
    assert unknown.status_code == 400
    assert "node-1" in unknown.json()["message"]


def test_what_if_command_previews_a_rule(objects, region, capsys):
    call_rs3gw("what_if", "photos", "eu-west-1", "--filter", '{"prefix": "logs/"}')
    assert capsys.readouterr().out.startswith("2 objects (4.9 KiB) match, 1 do not")
    call_rs3gw("what_if", "photos", "eu-west-1", "--json")
    assert json.loads(capsys.readouterr().out)["objects"] == 3
    call_rs3gw("outage", "--node", "node-1")
    assert "no majority" in capsys.readouterr().out
    with pytest.raises(CommandFailed, match="mars"):
        call_rs3gw("what_if", "photos", "mars")
    with pytest.raises(CommandFailed, match="filter"):
        call_rs3gw("what_if", "photos", "eu-west-1", "--filter", '{"x": 1}')


def edges_back(*, changes_bodies=False):
    there, here = Place("eu-west-1", "photos"), Place("us-east-1", "photos")
    edge = Edge(source=there, target=here, changes_bodies=changes_bodies)
    return {"rules": [edge.to_json()]}


@pytest.fixture
def stub_region_response(monkeypatch):
    """Stub the other region's response."""

    def tell(rules):
        peers_answer(monkeypatch, RULES.path, lambda _: rules)

    return tell


def test_topology_merges_rules_of_both_regions(console, bucket, region, stub_region_response):
    rule_writes.save_rule(name="out", bucket="photos", region=region)
    assert console.get("/api/topology/").json()["silent"] == ["eu-west-1"]
    stub_region_response(edges_back(changes_bodies=True))
    found = console.get("/api/topology/").json()
    assert [edge["origin"]["region"] for edge in found["edges"]] == ["us-east-1", "eu-west-1"]
    assert "both directions" in found["warnings"][0]


def test_body_transform_is_refused_for_bidirectional_replication(
    bucket, region, stub_region_response
):
    stub_region_response(edges_back())
    steps = ({"kind": "recompress", "encoding": "gzip"},)
    with pytest.raises(ControlError, match="both directions"):
        rule_writes.save_rule(name="out", bucket="photos", region=region, transforms=steps)
    stub_region_response({"rules": []})
    rule_writes.save_rule(name="out", bucket="photos", region=region, transforms=steps)


def test_missed_rpo_target_is_reported_on_overview(console, objects, region):
    rule_writes.save_rule(name="out", bucket="photos", region=region, rpo_seconds=60)
    ensure_lanes()
    assert rpo_targets.missed_targets() == []
    long_ago = clock.utcnow() - timedelta(seconds=90)
    ReplicationEventRecord.objects.filter(bucket="photos").update(created_at=long_ago)
    assert rpo_targets.missed_targets() == [], "the objects are old, but the rule is new"
    BucketReplicationConfig.objects.update(selects_since_ms=0)
    (late,) = rpo_targets.missed_targets()
    assert (late.rule, late.target_seconds) == ("out", 60)
    assert 90 <= late.waiting_seconds < 200
    link_samples.write_samples()
    assert b"misses its RPO target" in console.get("/admin/").content
    Lane.objects.update(cursor=10_000)
    assert rpo_targets.missed_targets() == []
    assert b"misses its RPO target" not in console.get("/admin/").content, "the sample is old"


def test_sync_status_command_explains_why_region_is_not_in_sync(objects, region, capsys):
    rule_writes.save_rule(name="out", bucket="photos", region=region)
    ensure_lanes()
    with pytest.raises(CommandFailed):
        call_rs3gw("sync_status")
    said = capsys.readouterr().out
    assert said.startswith("eu-west-1: not in sync")
    assert "Rule out: Existing objects are still being copied." in said


def test_edit_that_orphans_replicas_needs_confirmation_with_count(console, objects, region):
    rule_writes.save_rule(name="out", bucket="photos", region=region)
    logs = {"filter": {"prefix": "logs/"}}
    found = ask(console, "/api/rules/preview/", {**RULE, **logs, "name": "out"}).json()
    leaving = {"objects": 1, "size_bytes": 9000, "sample": ["photos/c"], "is_complete": True}
    assert found["leaving"] == leaving

    def patch(data):
        text = json.dumps(data)
        return console.patch("/api/rules/out/", text, content_type="application/json")

    refused = patch(logs)
    assert (refused.status_code, refused.json()["code"]) == (409, "ObjectsLeave")
    assert refused.json()["message"].startswith("1 object that out copies to eu-west-1 would")
    assert patch({**logs, "left": "burn"}).status_code == 400
    assert patch({**logs, "left": "remove"}).status_code == 200
    job = CopyJob.objects.get(kind="leave")
    assert console.get(f"/api/jobs/{job.name}/").json()["rule"] == "out"
    again = {"kind": "leave", "region": "eu-west-1"}
    assert "Edit the rule" in str(ask(console, "/api/jobs/", again).json())


def test_rule_form_confirms_edit_that_orphans_replicas(console, objects, region):
    rule = rule_writes.save_rule(name="out", bucket="photos", region=region)
    page = reverse("admin:replication_bucketreplicationconfig_change", args=[rule.pk])
    initial = console.get(page).context["adminform"].form.initial
    fields = {name: value for name, value in initial.items() if value not in (None, False)}
    fields |= {"transforms": "[]", "schedule": "[]", "filter": '{"prefix": "logs/"}'}
    asked = console.post(page, fields)
    assert "1 object would no longer match, such as photos/c" in asked.content.decode()
    assert console.post(page, {**fields, "left": "keep"}).status_code == 302
    rule.refresh_from_db()
    assert rule.filter == {"prefix": "logs/"}
