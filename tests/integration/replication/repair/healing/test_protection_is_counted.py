"""What people are told about objects with fewer copies than wanted follows the members' tables."""

import json
from datetime import timedelta

import pytest
from django.contrib.auth import get_user_model

from replication.models import HealingJob, JobState
from replication.regions.outages import node_removal, simulator
from replication.regions.outages.core.removal_effects import Step
from replication.repair.healing import healing_jobs, queue_jobs, unreadable_bodies
from replication.repair.placement import node_maintenance
from replication.repair.protection import (
    degraded_objects,
    latest_copies,
    object_counts,
    repair_progress,
)
from replication.repair.protection.protection_status import current
from rs3gw.bodies import body_queue, copy_counts, table_answers
from rs3gw.bodies.census import member_tables, table_reports
from rs3gw.bodies.core.node_room import Room
from rs3gw.common import clock
from rs3gw.conditions.core.finding_lists import worst_first
from rs3gw.conditions.findings.assessment import own_findings
from rs3gw.storage import usage
from rs3gw.storage.disks import blobs, body_locations, disk_probes, location_fill
from tests.helpers.command_lines import CommandFailed, call_rs3gw
from tests.integration import healing_rounds
from tests.integration.replication.repair.healing.region import lose
from tests.integration.s3.in_process import client_of_views
from tests.integration.storage.disks.disk_helpers import checked, unmount

GIB = 2**30


def count(region):
    location_fill.finish()
    region.gossip()
    healing_jobs.count_round()


def fail(region, name, seconds_ago=60):
    moment = clock.utcnow() - timedelta(seconds=seconds_ago)
    region.change(name, liveness="failed", state_changed_at=moment, last_seen=moment)
    return moment


def remove_here(name):
    lose(name)
    body_locations.confirm(name)


def listed(limit=200):
    found, after = [], ""
    while after is not None:
        page = degraded_objects.page(after, limit)
        found, after = found + page.results, page.next_after
    return found


def warnings():
    return [one for one in own_findings() if one.id in ("copies_missing", "bodies_missing")]


@pytest.fixture
def aged(monkeypatch):
    """Let no write count as one of the last moments."""
    monkeypatch.setattr(copy_counts, "UNDER_WAY_SECONDS", -1)


@pytest.fixture
def written(region, put, place):
    """Five objects on this node, of which node-2 has the first three and node-3 the others."""
    objects = [put(f"k{number}") for number in range(5)]
    put("small", 10)
    second, third = region.add("node-2", "node-3")
    place(1, 2, 3)
    second.take(*(one[:2] for one in objects[:3]))
    third.take(*(one[:2] for one in objects[3:]))
    count(region)
    assert (current().degraded_objects, listed()) == (0, [])
    return objects


def test_objects_of_a_dead_node_wait_for_it_and_are_then_rebuilt(region, written, settings):
    wait = timedelta(seconds=settings.RS3GW_REBUILD_AFTER_SECONDS)
    failed_at = fail(region, "node-2", seconds_ago=0)
    found = current()
    assert (found.degraded_objects, found.unreadable_objects, found.is_exact) == (3, 0, True)
    assert (found.since, found.repair) == (failed_at, "waiting")
    assert found.repaired_at is None and f"until {failed_at + wait:%Y-%m-%d %H:%M}" in found.detail
    assert sorted((one.key, one.nodes, one.unavailable_nodes) for one in listed()) == [
        (f"k{number}", ["node-1"], ["node-2"]) for number in range(3)
    ]
    fail(region, "node-2", wait.total_seconds() + 1)
    assert current().repair == "running"
    region.members["node-3:9001"].take(*(one[:2] for one in written))
    count(region)
    assert (current().degraded_objects, current().since, warnings()) == (0, None, [])


def test_small_objects_lack_copies_when_too_few_nodes_are_up(region, put):
    put("small", 10)
    region.add("node-2")
    count(region)
    usage.measure()
    assert current().degraded_objects == 0
    failed_at, found = fail(region, "node-2"), current()
    assert (found.degraded_objects, found.since, found.repair) == (1, failed_at, "needs_node")


def test_node_that_never_saw_both_copies_leaves_room_to_clients(region, put, place, rooms):
    name, data, _ = put("a")
    remove_here(name)
    region.add("node-2")[0].take((name, data))
    place(1, 2)
    rooms["node-1"] = Room(GIB // 100, GIB)
    count(region)
    healing_rounds.skip_backoff()
    region.settle()
    assert not blobs.is_on_disk(name)
    rooms["node-1"] = Room(GIB // 2, GIB)
    healing_rounds.skip_backoff()
    region.settle()
    assert blobs.is_on_disk(name)


def test_each_obstacle_to_the_repair_is_named(region, written):
    ends_at = node_maintenance.start("node-2", 86_400).ends_at
    fail(region, "node-2")
    assert current().repair == "maintenance" and f"{ends_at:%H:%M} UTC" in current().detail
    progress = {"bytes_per_second": 0, "is_paused": False, "problem": "timed out"}
    repair_progress.SECTION.receive("node-3", progress)
    assert "fails on node-3: timed out" in current().detail
    repair_progress.SECTION.receive("node-3", progress | {"is_paused": True})
    assert (current().repair, current().repaired_at) == ("paused", None)
    region.change("node-3", room_bytes=0, disk_free_bytes=0, disk_total_bytes=GIB)
    assert current().repair == "no_room"
    fail(region, "node-3")
    assert (current().repair, current().degraded_objects) == ("needs_node", 5)
    remove_here(written[0][0])
    count(region)
    assert (current().repair, current().unreadable_objects) == ("no_source", 1)
    assert "Start node-2," in current().detail and listed()[0].key == "k0"


def test_paused_repair_of_this_node_is_told_to_the_others(region, written):
    remove_here(written[0][0])
    count(region)
    healing_rounds.skip_backoff()
    queue_jobs.start_repair("")
    assert current().repair == "running"
    HealingJob.objects.filter(kind="repair").update(state=JobState.PAUSED)
    assert current().repair == "paused" and repair_progress.SECTION.produce()["is_paused"]


def test_file_that_waits_for_its_check_is_no_copy(region, written):
    body_queue.report_damage(written[0][0], 50_000, "it is too short")
    assert (current().degraded_objects, current().is_exact) == (1, False)
    count(region)
    assert (current().degraded_objects, current().is_exact) == (1, True)
    assert [one.nodes for one in listed()] == [["node-2"]]
    status = member_tables.own_status()
    assert status["loss_position"] == status["position"]


@pytest.mark.parametrize(
    ("told", "degraded"),
    [({"unreported": 99}, 3), ({"position": 3, "loss_position": 3}, 2), ({"position": 3}, 0)],
)
def test_announced_losses_count_before_they_are_read(region, written, told, degraded):
    table_reports.SECTION.receive("node-2", region.members["node-2:9001"].status() | told)
    assert (current().degraded_objects, current().unreadable_objects) == (degraded, 0)


def test_copies_of_a_node_with_a_new_disk_do_not_count(region, written):
    region.members["node-2:9001"].bodies.clear()
    region.change("node-2", actor=512)
    assert current().degraded_objects is None
    count(region)
    assert current().degraded_objects == 3


@pytest.mark.django_db(transaction=True)
def test_failed_disk_of_a_lone_node_counts_before_its_sweep(region, put, settings, tmp_path):
    settings.RS3GW_BODY_DIRS = [str(tmp_path / "a")]
    disk_probes.check_all()
    put("cat")
    count(region)
    assert current().headline == "Every object has its one copy"
    unmount(tmp_path / "a")
    checked(tmp_path / "a")
    assert current().unreadable_objects == 1
    count(region)
    assert (current().unreadable_objects, current().repair) == (1, "no_source")


def test_nothing_is_called_safe_or_lost_while_a_table_fills(region, put, aged, monkeypatch):
    first, _ = put("copied"), put("single")
    [member] = region.add("node-2")
    member.take(first[:2])
    filling = member.status() | {"is_whole": False}
    monkeypatch.setattr(member, "status", lambda: filling)
    count(region)
    assert (current().is_counted, current().degraded_objects, warnings()) == (False, None, [])
    assert not degraded_objects.page().is_counted
    assert simulator.simulate(nodes=["node-1"]).region.unreadable_objects == 1
    monkeypatch.setattr(latest_copies, "HELD_MAX", 1)
    found = simulator.simulate(nodes=["node-1"])
    assert not found.region.is_exact and "not counted yet" in found.notes[0]


def test_unreadable_objects_lead_the_overview_and_alert_at_once(region, written):
    remove_here(written[0][0])
    fail(region, "node-2")
    count(region)
    first = worst_first(own_findings())[0]
    assert first.headline == "1 object cannot be read in this region"
    assert "Start node-2" in first.detail
    assert [one.for_seconds for one in first.condition.alerts] == [0]
    assert current().headline.startswith("1 object has no copy on a running node, and 3")


def test_copies_that_a_member_has_not_reported_are_no_loss(region, written, put, aged):
    name, data, _ = put("late")
    remove_here(name)
    count(region)
    assert current().unreadable_objects == 1
    # Its database hangs, so it announces nothing.
    region.members["node-2:9001"].take((name, data))
    put("other", 10)
    assert (current().is_counted, current().unreadable_objects) == (False, None)
    assert not {"objects_unreadable", "copies_missing"} & {one.id for one in own_findings()}
    count(region)
    assert (current().degraded_objects, current().unreadable_objects) == (1, 0)


def test_new_write_raises_no_warning_until_it_has_had_time(region, written, put, request):
    put("new")
    remove_here(put("arriving")[0])
    count(region)
    assert (current().degraded_objects, current().new_bodies, warnings()) == (0, 2, [])
    request.getfixturevalue("aged")
    assert [one.key for one in listed()] == ["arriving", "new"]
    assert [one.value for one in warnings()] == [2]


def test_new_write_counts_at_once_while_a_node_is_down(region, written, put):
    put("new")
    count(region)
    fail(region, "node-2")
    assert current().degraded_objects == 4


def test_outage_counts_real_copies_and_asks_for_the_newest(region, written, put):
    put("single")
    count(region)
    region.members["node-3:9001"].take(put("unreported")[:2])
    found = simulator.simulate(nodes=["node-1"])
    assert (found.region.unreadable_objects, found.region.single_objects, found.notes) == (1, 6, ())
    assert [one.unreadable_objects for one in found.weakest] == [1, 0, 0]
    assert "room" in found.region.room.sentence


def test_removal_names_the_objects_that_only_that_node_has(region, written):
    remove_here(written[0][0])
    fail(region, "node-2")
    count(region)
    texts = [one.text for one in node_removal.predict_step("node-2", Step.REMOVE).effects]
    assert texts[0].startswith("1 object is lost in this region without node-2: ")
    with pytest.raises(CommandFailed, match=r"(?s)1 object is lost.*disks add.*Add --yes"):
        call_rs3gw("nodes", "remove", "node-2")


@pytest.mark.parametrize("limit", [1, 2, 200])
def test_each_version_and_upload_counts_once(region, bucket, aged, limit):
    s3 = client_of_views()
    s3.put_bucket_versioning(Bucket="photos", VersioningConfiguration={"Status": "Enabled"})
    for key in ("same", "same", "twin"):
        s3.put_object(Bucket="photos", Key=key, Body=b"s" * 50_000)
    for key in ("open", "parts"):
        upload = {"Bucket": "photos", "Key": key}
        upload["UploadId"] = s3.create_multipart_upload(**upload)["UploadId"]
        parts = [
            {"PartNumber": n, "ETag": s3.upload_part(**upload, PartNumber=n, Body=data)["ETag"]}
            for n, data in enumerate([b"p" * 5 * 2**20, key.encode() * 20_000], start=1)
        ]
    s3.complete_multipart_upload(**upload, MultipartUpload={"Parts": parts})
    region.add("node-2")
    count(region)
    assert (current().degraded_objects, current().degraded_bodies) == (5, 4)
    assert sorted(one.key for one in listed(limit)) == ["open", "parts", "same", "same", "twin"]


def test_estimate_takes_equal_parts_for_one_object(region, bucket, aged, monkeypatch):
    monkeypatch.setattr(object_counts, "EXACT_BODIES_MAX", 1)
    monkeypatch.setattr(object_counts, "SAMPLE_BODIES", 1)
    s3 = client_of_views()
    for key in "ab":
        upload = {"Bucket": "photos", "Key": key}
        upload["UploadId"] = s3.create_multipart_upload(**upload)["UploadId"]
        parts = []
        for n in (1, 2):
            part = s3.upload_part(**upload, PartNumber=n, Body=f"{key}{n:4}".encode() * 2**20)
            parts.append({"PartNumber": n, "ETag": part["ETag"]})
        s3.complete_multipart_upload(**upload, MultipartUpload={"Parts": parts})
    region.add("node-2")
    count(region)
    assert (current().degraded_objects, current().degraded_bodies) == (2, 4)


def test_many_objects_are_estimated_and_listed_in_full(region, written, monkeypatch):
    monkeypatch.setattr(object_counts, "EXACT_BODIES_MAX", 2)
    monkeypatch.setattr(degraded_objects, "READ_ROWS_MAX", 1)
    fail(region, "node-2")
    assert current().headline == "About 3 objects have fewer than 2 copies"
    assert len(listed()) == 3


def test_every_interface_gives_the_same_count(region, written, admin_client, capsys):
    fail(region, "node-2")
    fail(region, "node-3")
    headline = "5 objects have fewer than 2 copies"
    for path in ("overview", "cluster/status"):
        assert admin_client.get(f"/api/{path}").json()["protection"]["headline"] == headline
    for path in ("", "protection/", "outage/"):
        assert headline in admin_client.get(f"/admin/{path}").text
    assert "rs3gw_protection_degraded_objects 5.0" in admin_client.get("/metrics").text
    for command in ("protection", "status", "outage", "overview"):
        call_rs3gw(command)
        assert headline in capsys.readouterr().out
    call_rs3gw("protection", "list", "--limit", 4, "--json")
    assert len(json.loads(capsys.readouterr().out)) == 4


def test_list_needs_a_permission_and_a_valid_position(written, admin_client, client):
    assert admin_client.get("/api/protection/objects?after=1~x").status_code == 400
    assert "first page" in admin_client.get("/admin/protection/?after=x").text
    client.force_login(get_user_model().objects.create_user("sam", is_staff=True))
    for path in ("/api/protection/objects", "/admin/protection/"):
        assert client.get(path).status_code == 403


def test_comparison_asks_disks_only_for_a_sample(region, put, monkeypatch):
    monkeypatch.setattr(table_answers, "SAMPLE_BODIES", 2)
    objects, asked = [put(f"k{number}") for number in range(60)], []
    region.add("node-2")[0].take(*(one[:2] for one in objects[:30]))
    for name, *_ in objects[:30]:
        remove_here(name)
    count(region)
    entries, ask = [one[2] for one in objects], blobs.confirmed_size
    monkeypatch.setattr(blobs, "confirmed_size", lambda name: asked.append(name) or ask(name))
    assert unreadable_bodies.find_and_queue(entries) == [] and len(asked) < 10
    assert unreadable_bodies.bucket_names() == set()

    fail(region, "node-2")
    assert unreadable_bodies.bucket_names() == {"photos"}
    assert unreadable_bodies.find_and_queue(entries) == entries[:30]
