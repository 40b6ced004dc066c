"""What people are told about a region with a protection goal, and what they are refused."""

import pytest

from replication.models import OPEN_STATES, HealingJob, JobKind
from replication.regions.outages import node_removal, simulator
from replication.regions.outages.core.removal_effects import Step
from replication.repair.healing import body_health, disk_workers
from replication.repair.placement import map_status
from rs3gw.common import clock
from rs3gw.conditions.findings.assessment import assess
from rs3gw.console import overview_metrics
from rs3gw.storage.disks import disk_probes
from rs3gw.usage import room_left
from tests.simulation.regions.body_life.disk_region import LARGE_BYTES
from tests.simulation.regions.body_life.storage_nodes import DISK_BYTES

THREE_COPIES = {1: 3}
TOPICS = ("copies_", "bodies_", "disk", "placement_", "rebuild_", "job_", "region_full")


@pytest.fixture
def coded(region_with_disks):
    def start(*disks, form=None, **goal):
        region = region_with_disks(*disks)
        region.protect(disks=2, **goal)
        region.wait()
        region.put_some(2)
        region.put(100)
        region.objects.popitem()
        region.wait_for_forms(large=form or {2: 4}, small=THREE_COPIES)
        region.wait(2)
        return region, region.nodes[0]

    return start


def on(node, function, *arguments, **named):
    with node.entered():
        return function(*arguments, **named)


def findings(node):
    return {f.id: f.detail for f in on(node, assess).present_findings if f.id.startswith(TOPICS)}


def jobs(node, **filters):
    return on(node, list, HealingJob.objects.filter(**filters).exclude(kind=JobKind.SCRUB))


def disk_ids(node):
    return [disk["id"] for disk in node.api("GET", "disks/")["results"]]


def test_backlog_of_coding_is_counted_and_raises_no_alarm_at_first(region_with_disks, monkeypatch):
    region = region_with_disks(4)
    [node] = region.nodes
    region.protect(disks=2)
    region.wait(2)
    with monkeypatch.context() as patch:
        patch.setattr(disk_workers, "work_on", lambda *_, **__: None)
        # Only beside dead disks does a write leave whole copies to the queue.
        with region.without(*region.disks[:2]):
            on(node, disk_probes.check_all)
            region.put_some(2)
        region.wait()
        clock.sleep(60)
        found = node.api("GET", "protection")
        assert (found["uncoded_bodies"], found["uncoded_bytes"]) == (2, 2 * LARGE_BYTES + 1)
        assert found["headline"].endswith("copies or pieces, except the latest writes")
        metrics = {one.name: one.samples for one in on(node, list, overview_metrics.collect())}
        assert metrics["rs3gw_protection_uncoded_bodies"][0].value == 2
        assert not findings(node)
        clock.sleep(300)
        assert findings(node).keys() == {"copies_missing"}
    region.wait_for(lambda: not node.api("GET", "protection")["uncoded_bodies"])
    assert node.api("GET", "protection")["may_fail"]["disks"] == 2
    assert not jobs(node, kind=JobKind.REPAIR)

    key = min(region.objects)
    region.files(key)[0].unlink()
    region.require_readable()
    region.wait_for_forms(large={2: 4}, small=THREE_COPIES)
    assert [job.moved_bodies for job in jobs(node, kind=JobKind.REPAIR)] == [1]


def test_raised_goal_makes_no_body_missing(region_with_disks, monkeypatch):
    region = region_with_disks(4)
    region.put_some(1)
    region.wait(2)
    monkeypatch.setattr(disk_workers, "work_on", lambda *_, **__: None)
    region.protect(disks=2)
    region.wait(2)
    found = region.nodes[0].api("GET", "protection")
    assert (found["degraded_objects"], found["repair"]) == (2, "running")
    assert not on(region.nodes[0], body_health.summary).missing.bodies


def test_dead_disk_is_reported_until_it_is_replaced(coded):
    region, node = coded(4)
    assert not findings(node)
    assert on(node, room_left.free_bytes) == pytest.approx(DISK_BYTES, rel=0.02)
    dead = disk_ids(node)[0]
    region.pull(node.disks[0])
    on(node, disk_probes.check_all)
    found = node.api("GET", "protection")
    assert found["degraded_objects"] and not found["unreadable_objects"]
    region.wait(4)
    found = node.api("GET", "protection")
    assert (found["degraded_objects"], found["repair"]) == (2, "needs_disk")
    assert f"Add a disk to {node.name}" in found["detail"]
    assert "one more working disk" in findings(node)["disk_failed"]
    assert on(node, room_left.free_bytes) == pytest.approx(DISK_BYTES / 2, rel=0.02)
    first = node.api("GET", "protection/objects?limit=1")
    [second] = node.api("GET", f"protection/objects?after={first['next_after']}")["results"]
    assert (second["copies"], second["nodes"], second["unavailable_nodes"]) == (2, [node.name], [])
    assert b"one more working disk" in node.rest("DELETE", f"disks/{dead}/").content

    node.disks[0].mkdir()
    node.api("POST", f"disks/{dead}/replace/")
    region.wait_for(lambda: dead not in disk_ids(node) and not jobs(node, state__in=OPEN_STATES))
    region.wait_for_forms(large={2: 4}, small=THREE_COPIES)
    assert not findings(node)

    region.pull(*node.disks[1:3])
    region.wait(3)
    assert "one more working disk" in findings(node)["placement_broken"]
    assert findings(node).keys().isdisjoint({"region_full", "bodies_lost"})
    region.pull(node.disks[3])
    region.wait(3)
    assert node.api("GET", "protection")["unreadable_objects"] >= 2


def test_drain_names_the_narrower_scheme_and_stops_at_the_goal(coded):
    region, node = coded(4)
    first, second, *_ = disk_ids(node)
    node.room = "tight"
    region.wait()
    assert b"room for only" in node.rest("POST", f"disks/{first}/drain/").content
    node.room = "ample"
    region.wait()
    assert "from 2+2 pieces to 3 copies" in node.api("POST", f"disks/{first}/drain/")["reason"]
    assert b"one more working disk" in node.rest("POST", f"disks/{second}/drain/").content
    region.wait_for(lambda: findings(node) or not jobs(node, state__in=OPEN_STATES))
    assert not findings(node)
    assert node.api("GET", f"disks/{first}/")["use"] == "drained"


def test_outages_and_leaves_are_predicted_from_pieces(coded):
    region, node = coded(2, 2, 2, form={4: 6})
    names = [one.name for one in region.nodes]
    assert not findings(node)
    assert on(node, room_left.capacity_bytes) == pytest.approx(4 * DISK_BYTES, rel=0.01)
    assert {round(one.share_percent, -1) for one in on(node, map_status.status).nodes} == {50}
    outage = on(node, simulator.simulate, nodes=names[1:])
    assert [one.unreadable_objects for one in (outage.region, *outage.weakest)] == [2, 0, 0, 0]
    leave = on(node, node_removal.predict_step, node.name, Step.LEAVE)
    assert leave.room.fits and "from 4+2 pieces to 2+2 pieces" in leave.room.sentence
    assert leave.moved.size_bytes == pytest.approx(4 * LARGE_BYTES, rel=0.05)

    region.stop(region.nodes[2])
    region.wait(6)
    found = node.api("GET", "protection")
    assert (found["unreadable_objects"], found["repair"]) == (0, "needs_node")
    removal = on(node, node_removal.predict_step, names[2], Step.REMOVE)
    assert "bad" not in {effect.tone for effect in removal.effects}
    refusal = node.rest("POST", f"cluster/nodes/{node.name}/leave")
    assert f"Start {names[2]} first" in refusal.content.decode()


def test_node_that_the_goal_needs_cannot_leave(region_with_disks):
    region = region_with_disks(3, 3)
    region.protect(disks=2, nodes=1)
    node = region.nodes[0]
    refusal = node.rest("POST", f"cluster/nodes/{node.name}/leave")
    assert refusal.status_code == 409 and b"needs one more node" in refusal.content


def test_full_node_that_the_code_can_do_without_refuses_no_write(region_with_disks):
    region = region_with_disks(4, 4, 1)
    region.protect(disks=2, nodes=0)
    node = region.nodes[0]
    region.nodes[2].room = "full"
    region.wait(3)
    assert on(node, room_left.free_bytes)
    assert region.s3("PUT", "more", body="x" * LARGE_BYTES).status == 200


def test_writes_and_a_drain_on_two_nodes_raise_no_finding(coded):
    region, node = coded(3, 2)
    node.api("POST", f"disks/{disk_ids(node)[0]}/drain/")
    for _ in range(5):
        region.put_some(1)
        region.wait()
        assert [findings(one) for one in region.nodes] == [{}, {}]
    assert not [job for one in region.nodes for job in jobs(one, kind=JobKind.REPAIR)]
    assert not jobs(node, kind=JobKind.UNLOAD, state__in=OPEN_STATES)


def test_dead_disk_can_be_removed_after_going_back_to_copies(coded):
    region, node = coded(4)
    dead = disk_ids(node)[0]
    del node.settings["RS3GW_BODY_DIRS"][0]
    region.pull(node.disks[0])
    region.wait(2)
    region.protect(disks=2, copies_only=True)
    assert node.rest("DELETE", f"disks/{dead}/").status_code == 204
    region.wait_for(lambda: dead not in disk_ids(node) and not findings(node))
