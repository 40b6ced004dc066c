"""Every node tells which drive has died, what is still safe, and what to do next."""

import pytest

from replication.models import HealingJob, JobKind
from replication.repair.healing import disk_reports, disk_workers
from replication.repair.protection import goal_status, machine_drawing
from rs3gw.alerts import selectors as alerts
from rs3gw.command_line import disk_guides, protection_reports
from rs3gw.storage.disks import disk_probes
from tests.integration.storage.disks.named_drives import drive_at, own_drive


@pytest.fixture
def coded(region_with_disks, monkeypatch):
    monkeypatch.setattr(disk_probes, "space_at", own_drive)

    def start(*disks):
        region = region_with_disks(*disks)
        region.protect(disks=2)
        region.wait()
        region.put_some(1)
        region.wait_for_forms(large={2: 4}, small={1: 3})
        region.wait(2)
        return region

    return start


def guide(node):
    return node.api("GET", "disks/")["guide"]


def boxes(node):
    with node.entered():
        drawn = machine_drawing.draw(goal_status.current_plan())
    return [(disk.paths, disk.is_working) for one in drawn for disk in one.disks]


def refill_seconds(node):
    with node.entered():
        return HealingJob.objects.get(kind=JobKind.REFILL).worked_seconds


def disk_alerts(node):
    with node.entered():
        firing = alerts.firing_alerts()
        return [(one.since, one.text) for one in firing if one.rule.measure == "disk_failed"]


def test_dead_disk_has_one_alert_and_no_time_until_its_rebuild_moves(coded, monkeypatch):
    region = coded(4)
    [node], dead = region.nodes, region.disks[1]
    assert guide(node)["headline"] == "Every object is readable; 2 disks may fail"
    region.pull(dead)
    region.wait_for(lambda: disk_alerts(node) and guide(node)["steps"][0]["obstacle"])
    [alert], [step] = disk_alerts(node), guide(node)["steps"]
    assert drive_at(dead).serial in alert[1]
    assert guide(node)["headline"] == "Every object is readable; one more disk may fail"
    assert "job_stuck" not in str(node.api("GET", "overview"))
    worked_seconds = refill_seconds(node)
    region.wait(2)
    assert refill_seconds(node) == worked_seconds

    with monkeypatch.context() as stopped:
        stopped.setattr(disk_workers, "work_on", lambda *_: None)
        dead.mkdir()
        node.api("POST", f"disks/{step['disk_id']}/replace/", {})
        assert "more working disk" not in str(guide(node))
        region.wait(5)
        assert disk_alerts(node) == [alert]
        [step] = guide(node)["steps"]
        assert (step["path"], step["command"], step["seconds_left"]) == (str(dead), "", None)
        assert node.api("GET", "protection")["repaired_at"] is None
        assert "takes about" not in str(node.api("GET", "overview"))
    region.wait_for(lambda: not guide(node)["steps"] and not disk_alerts(node))
    assert guide(node)["disks_may_fail"] == 2
    assert boxes(node) == [(str(disk), True) for disk in node.disks]


def test_other_node_names_the_drive_and_counts_down(coded):
    region = coded(2, 2)
    (first, second), disks = region.nodes, region.disks
    region.pull(dead := disks[2])
    region.wait_for(lambda: guide(first)["disks_may_fail"] == 1 and guide(first)["steps"])
    assert boxes(first) == boxes(second) == [(str(disk), disk != dead) for disk in disks]
    for lines in (
        disk_guides.summary(first.api("GET", "disks/")),
        protection_reports.status(first.api("GET", "protection")),
    ):
        text = "\n".join(lines)
        assert "one more disk may fail" in text and drive_at(dead).describe() in text
        assert f"On {second.name}: `rs3gw disks replace {dead} --node {second.name}`" in text

    with second.entered():
        [problem] = disk_reports.SECTION.produce()
    as_released = {name: problem[name] for name in disk_reports.DiskProblem.__required_keys__}
    with first.entered():
        disk_reports.SECTION.receive(second.name, [as_released])
    region.stop(second)
    assert guide(first)["steps"][0]["command"] == f"rs3gw disks replace {dead} --node {second.name}"
    assert boxes(first)[2:] == [("", True), (str(dead), False)]
    region.start(second)

    region.pull(disks[0])
    region.wait_for(lambda: guide(second)["headline"].endswith("no further disk or node may fail"))
    region.require_readable()
