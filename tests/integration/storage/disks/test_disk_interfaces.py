"""REST, the admin, the command, the overview and the metrics agree about disks."""

import json
import re

import pytest

from cluster import conf
from cluster import selectors as cluster
from cluster.services import joining, own_weight
from replication.models import HealingJob
from replication.repair.healing import disk_reports
from rs3gw.alerts import measuring
from rs3gw.monitoring.prometheus_metrics import render_metrics
from rs3gw.storage.core.drives import Drive
from rs3gw.storage.disks import disk_list
from tests.helpers.servers import free_port
from tests.integration.replication.repair.healing.region import create_row
from tests.integration.storage.disks.disk_clients import command, logged_in
from tests.integration.storage.disks.disk_helpers import (
    checked,
    keys_on,
    put_many,
    read_all,
    run_jobs,
    unmount,
)


@pytest.fixture
def admin(mounts):
    return logged_in("admin")


def test_failed_disk_is_shown_everywhere(mounts, admin):
    affected = keys_on(mounts[0], put_many(30))
    unmount(mounts[0])
    disk, count = checked(mounts[0]), len(affected)

    overview = admin.get("/api/overview").json()
    assert overview["level"] == "critical"
    assert str(mounts[0]) in overview["headline"] and f"{count} objects" in overview["headline"]
    shown = admin.get(f"/api/disks/{disk.id}/").json()
    assert (shown["state"], shown["objects_at_risk"]) == ("missing", count)
    assert json.loads(command("--json"))["results"] == admin.get("/api/disks").json()["results"]
    labels = f'{{disk="{disk.id}",path="{mounts[0]}"}}'
    assert f"rs3gw_disk_objects_at_risk{labels} {count}.0" in render_metrics().decode()
    assert measuring.measure_all()["disk_failed", str(mounts[0])] == 1
    assert f"{count} objects have one copy fewer" in admin.get("/admin/disks/").text

    assert "1 disk has failed" in admin.get("/admin/nodes/").text

    lost = admin.get("/api/disks/lost-objects/").json()["results"]
    assert [one["key"] for one in lost] == affected
    assert [line.split()[-1] for line in command("lost").splitlines()[1:]] == affected
    assert f"photos/{affected[0]}" in admin.get("/admin/disks/lost-objects/").text


def test_drive_that_also_holds_a_working_disk_is_not_to_be_pulled(mounts, admin):
    unmount(mounts[0])
    for disk in [checked(mount) for mount in mounts[:2]]:
        disk_list.update_disk(disk.id, drives=(Drive(key="one", device="/dev/sdb"),))
    [step] = admin.get("/api/disks/").json()["guide"]["steps"]
    assert f"Do not pull /dev/sdb while it also holds {mounts[1]}." in step["instructions"]


def test_disk_that_is_being_read_is_explained_and_raises_no_alert(mounts, admin):
    disk_list.update_disk(checked(mounts[0]).id, is_indexed=False)
    [step] = admin.get("/api/disks/").json()["guide"]["steps"]
    assert step["title"].startswith(f"Wait until the disk {mounts[0]}") and not step["command"]
    assert "Being read" in admin.get("/admin/disks/").text
    assert not any(
        value for key, value in measuring.measure_all().items() if key[1] == step["path"]
    )


def test_objects_of_a_large_failed_disk_are_listed_in_bounded_steps(mounts, admin, monkeypatch):
    monkeypatch.setattr("replication.repair.healing.lost_objects.SEARCH_ROWS", 1)
    affected = keys_on(mounts[0], put_many(40))
    unmount(mounts[0])
    checked(mounts[0])
    assert len(admin.get("/api/disks/lost-objects/").json()["results"]) <= 2
    assert [line.split()[-1] for line in command("lost").splitlines()[1:]] == affected


def test_other_nodes_learn_of_failed_disk_and_of_its_repair(mounts, admin, settings):
    put_many(30)
    unmount(mounts[0])
    checked(mounts[0])
    section = json.loads(json.dumps(disk_reports.SECTION.produce()))
    settings.RS3GW_CLUSTER_ENABLED = True
    peer = create_row("node-2")
    peer.address = f"127.0.0.1:{free_port()}"
    peer.save()
    cluster.invalidate_cache()
    for sent, is_shown in ((section, True), ("malformed", True), ([], False)):
        disk_reports.SECTION.receive("node-2", sent)
        assert (f"{mounts[0]} of node-2 is missing" in admin.get("/api/overview").text) == is_shown


@pytest.mark.parametrize("way", ["rest", "admin", "command"])
def test_disks_are_added_drained_and_replaced(mounts, admin, tmp_path, way):
    def step(name, disk="new", **fields):
        if way == "command":
            path = [fields["path"]] if name == "add" else [disk]
            return command(name, *path, "--limit", "100MiB/s")
        fields["limit_bytes_per_second"] = "100 MiB/s"
        if way == "admin":
            assert admin.get(f"/admin/disks/{disk}/{name}/").status_code == 200
            assert admin.post(f"/admin/disks/{disk}/{name}/", fields).status_code == 302
            return None
        url = "/api/disks/" if name == "add" else f"/api/disks/{disk}/{name}/"
        assert admin.post(url, fields, "application/json").status_code == 201
        return None

    written, first = put_many(12), checked(mounts[0]).id
    (tmp_path / "d").mkdir()
    step("add", path=str(tmp_path / "d"))
    step("drain", first)
    run_jobs()
    unmount(mounts[0])
    assert not any(problem["has_failed"] for problem in disk_reports.local_problems())
    step("replace", first, path=str(mounts[0]))
    run_jobs()
    assert [disk.takes_writes for disk in disk_list.all_disks()] == [True] * 4
    jobs = HealingJob.objects.exclude(disk="")
    assert set(jobs.values_list("limit_bytes_per_second", flat=True)) == {100 << 20}
    assert read_all(written) == written


@pytest.mark.parametrize(
    ("path", "message"),
    [("mnt/d", "absolute path"), ("/nowhere/d", "does not exist"), ("/dev/null", "cannot be used")],
)
def test_unusable_path_is_refused_with_reason(admin, path, message):
    answer = admin.post("/api/disks/", {"path": path}, "application/json")
    assert answer.status_code == 400 and message in answer.json()["message"]
    assert len(disk_list.all_disks()) == 3


def test_new_disk_job_names_its_disk_and_has_no_time_left_before_it_counts(admin, tmp_path):
    (path := tmp_path / "d").mkdir()
    assert admin.post("/api/disks/", {"path": str(path)}, "application/json").status_code == 201

    assert admin.get(f"/api/disks/{checked(path).id}/").json()["seconds_left"] is None
    assert f"Move objects to a new disk: {path}" in admin.get("/admin/work/").text


def test_progress_values_have_no_decimal_comma_in_a_german_browser(mounts, admin):
    admin.post(f"/api/disks/{checked(mounts[0]).id}/drain/")
    amounts = {"total_bodies": 8000, "done_bodies": 1000, "total_bytes": 8000, "done_bytes": 1000}
    HealingJob.objects.update(**amounts)

    for path in ("/admin/disks/", "/admin/work/"):
        text = admin.get(path, headers={"Accept-Language": "de-DE"}).text
        values = re.findall(r'<(?:progress|meter) [^>]*value="([^"]*)"', text)
        assert values and all(0 <= float(value) <= 100 for value in values)


def test_job_that_outgrows_its_count_shows_no_more_than_its_total(mounts, admin):
    admin.post(f"/api/disks/{checked(mounts[0]).id}/drain/")
    HealingJob.objects.update(total_bytes=46, done_bytes=66)

    assert "66 B of 66 B" in admin.get("/admin/work/").text


def test_operator_may_drain_but_not_name_paths(mounts, tmp_path):
    operator, disk = logged_in("operator"), checked(mounts[0]).id
    assert operator.post("/api/disks/", {"path": str(tmp_path)}).status_code == 403
    assert operator.post(f"/admin/disks/{disk}/replace/", {"path": "/a"}).status_code == 403
    assert logged_in("viewer").post(f"/api/disks/{disk}/drain/").status_code == 403
    assert operator.post(f"/api/disks/{disk}/drain/").status_code == 201


def test_automatic_weight_follows_capacity(mounts, settings):
    settings.RS3GW_CLUSTER_ENABLED, settings.RS3GW_CLUSTER_SEED_NODES = True, []
    settings.RS3GW_NODE_WEIGHT = None
    joining.start()
    for number, disk in enumerate(disk_list.all_disks()):
        disk_list.update_disk(disk.id, device=number, total_bytes=4 * 10**12)
    own_weight.announce_if_changed()
    assert cluster.read_fresh_snapshot().own.metadata["weight"] == "12"
    unmount(mounts[0])
    disk_list.update_disk(disk_list.all_disks()[0].id, state="missing")
    assert conf.weight_label() == "12"
