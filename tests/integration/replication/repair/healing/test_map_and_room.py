"""The stored map, the members' room, the checks before a node goes, and maintenance."""

import shutil
from dataclasses import replace
from datetime import timedelta
from io import StringIO
from types import SimpleNamespace

import pytest
from django.contrib.auth import get_user_model
from django.urls import reverse

from cluster import selectors as cluster
from cluster.core.node import LABEL_BEFORE_MAP, LABEL_SIZE, Lifecycle
from cluster.models import LeaveRun
from cluster.services import broadcast, disk_space, member_table
from replication.log.writes.register_writes import write_register
from replication.repair.placement import map_versions, node_maintenance
from rs3gw.audit.models import AuditEntry
from rs3gw.bodies import copy_counts
from rs3gw.bodies.body_holders import current_plan
from rs3gw.bodies.core.body_placement import Load
from rs3gw.bodies.core.node_room import Room
from rs3gw.bodies.member_room import room_of
from rs3gw.common import clock
from rs3gw.conditions.findings.placement_findings import placement_findings
from rs3gw.storage.core.disk_states import Disk, DiskState, DiskUse
from rs3gw.storage.disks import blobs, disk_list, disk_reserve, incoming_files, unused_bodies
from rs3gw.storage.disks.body_folders import data_folder
from tests.helpers.command_lines import CommandFailed, call_rs3gw

GIB = 2**30
SIZES = {"node-1": 48, "node-2": 48, "node-3": 48, "node-4": 144}
MAP = "/api/cluster/placement/map"


def labels(size):
    return {"rs3gw.level": "8", LABEL_SIZE: str(size * GIB)}


def run(line):
    call_rs3gw(*line.split(), stdout=(out := StringIO()))
    return out.getvalue()


def findings():
    return {one.id: one.detail for one in placement_findings()}


def fail(region, name):
    region.change(name, liveness="failed", state_changed_at=clock.utcnow() - timedelta(hours=1))


@pytest.fixture
def four(region, client):
    client.force_login(get_user_model().objects.create_superuser("olga"))
    region.add("node-2", "node-3", "node-4")
    for name, size in SIZES.items():
        region.change(name, metadata=labels(size))
    return region


@pytest.fixture
def crowded(four, monkeypatch):
    """The large node shares 30 GiB with each other one, and these have 10 GiB for rebuilds."""
    groups = {frozenset({f"node-{n}", "node-4"}): Load(9000, 30 * GIB) for n in (1, 2, 3)}
    whole = replace(copy_counts.coverage(), incomplete=())
    monkeypatch.setattr(copy_counts, "groups", lambda: groups)
    monkeypatch.setattr(copy_counts, "coverage", lambda: whole)
    space = 12 * GIB + int(disk_reserve.INDEX_FRACTION * 40 * GIB), 40 * GIB
    monkeypatch.setattr(disk_space, "measure", lambda: space)
    for name in ("node-2", "node-3"):
        four.change(name, room_bytes=12 * GIB, disk_total_bytes=40 * GIB)
    return four


def test_new_region_stores_the_map_that_it_already_uses_once(four, client):
    before = current_plan().key()
    for _ in range(2):
        map_versions.store_if_changed()
    shown = client.get(MAP).json()
    assert (shown["version"], shown["offer"], current_plan().key()) == (1, None, before)
    assert [round(node["share_percent"]) for node in shown["nodes"]] == [33, 33, 33, 100]


@pytest.mark.parametrize("is_member", [True, False], ids=["restart", "empty disk"])
def test_node_that_starts_again_changes_nothing(four, is_member):
    map_versions.store_if_changed()
    before = current_plan()
    four.change("node-4", state="starting", is_member=is_member, metadata=labels(1))
    map_versions.store_if_changed()
    assert (current_plan(), map_versions.stored().version) == (before, 1)


def test_growth_counts_at_once_shrinking_later_and_jitter_never(four, settings):
    def weighed_size(size):
        four.change("node-4", metadata=labels(size))
        map_versions.store_if_changed()
        return map_versions.stored().sizes["node-4"] // GIB

    assert [weighed_size(size) for size in (100, 102, 120, 60)] == [100, 100, 120, 120]
    settings.RS3GW_REBUILD_AFTER_SECONDS = 0
    assert weighed_size(60) == 60


def test_plan_follows_the_members_without_a_majority(four):
    map_versions.store_if_changed()
    fail(four, "node-3")
    fail(four, "node-4")
    four.change("node-2", state="leaving")
    map_versions.store_if_changed()
    assert map_versions.stored().version == 1
    assert "node-2" not in current_plan().holders("abc", 0)


def test_upgraded_region_moves_nothing_until_it_is_asked(crowded, client):
    for name in SIZES:
        crowded.change(name, metadata={"rs3gw.level": "5"})
    before = current_plan()
    member_table.update_own_state(Lifecycle.ACTIVE, is_member=True, reason="started")
    assert LABEL_BEFORE_MAP in cluster.self_info().metadata
    map_versions.store_if_changed()
    assert map_versions.stored() is None
    with pytest.raises(CommandFailed, match="Upgrade node-2, node-3, node-4 first"):
        run("rebalance --by-size")

    for name, size in SIZES.items():
        crowded.change(name, metadata=labels(size) | {LABEL_BEFORE_MAP: "yes"})
    map_versions.store_if_changed()
    first, offer = map_versions.stored(), client.get(MAP).json()["offer"]
    assert offer["moved_bytes"] == pytest.approx(45 * GIB, rel=0.05)
    assert offer["offered_capacity_bytes"] == pytest.approx(144 * GIB)
    for line in ("rebalance --dry-run", "rebalance --by-size --dry-run"):
        assert offer["sentence"] in run(line)
    assert offer["sentence"] in client.get(reverse("admin:placement")).text
    assert (current_plan(), list(findings())) == (before, ["placement_by_rank"])

    client.post(reverse("admin:placement"))
    # A node that has not heard of it cannot undo it.
    write_register(map_versions.MAPS, map_versions.NAME, replace(first, version=5))
    assert "node-4: 100 %" in run("rebalance --by-size")
    assert (map_versions.stored().version, findings()) == (2, {})


def test_leave_is_refused_until_nodes_that_lack_its_bodies_have_room(crowded, client):
    figures = "need 30.0 GiB, but there is room for only 20.0 GiB"
    assert figures in run("rebalance --dry-run --leaving node-1")
    with pytest.raises(CommandFailed, match=figures):
        run("leave")
    url = reverse("admin:node-step", args=["node-1", "leave"])
    assert figures in client.get(url).text
    assert figures in client.post(url, follow=True).text
    assert not LeaveRun.objects.exists()
    crowded.change("node-2", room_bytes=23 * GIB)
    assert client.post("/api/cluster/nodes/node-1/leave").status_code == 202


def test_leave_counts_on_no_node_that_is_down(crowded):
    crowded.change("node-2", room_bytes=23 * GIB)
    crowded.change("node-4", liveness="failed")
    with pytest.raises(CommandFailed, match=r"need 60.0 GiB.*Down: node-4"):
        run("leave")


def test_bodies_leave_room_for_the_index_where_others_can_stand_in(region, monkeypatch):
    usage = SimpleNamespace(free=9 * GIB, used=991 * GIB, total=1000 * GIB)
    monkeypatch.setattr(shutil, "disk_usage", lambda _: usage)
    region.add("node-2")
    assert room_of("node-1").free_bytes > 8 * GIB and incoming_files.has_room(GIB)
    region.add("node-3")
    assert room_of("node-1").free_bytes == 0 and incoming_files.is_full(20_000)
    assert unused_bodies.is_nearly_full(data_folder())
    assert blobs.stage([b"small"]).inline


def test_rebuild_and_removal_say_what_does_not_fit(crowded):
    assert findings() == {}
    for member in crowded.members.values():
        member.is_down = True
    fail(crowded, "node-4")
    figures = "need 90.0 GiB, but there is room for only 30.0 GiB"
    assert figures in findings()["rebuild_lacks_room"]
    assert figures in run("nodes remove node-4 --yes")


def test_maintenance_holds_a_rebuild_back_until_it_ends_by_itself(four, monkeypatch):
    map_versions.store_if_changed()
    before = current_plan().key()
    fail(four, "node-3")
    map_versions.store_if_changed()
    assert current_plan().given_up == ("node-3",)
    run("maintenance start node-3 --for 2h --reason fan")
    assert current_plan().key() == before
    assert "node-3" in run("maintenance list")
    assert "fan" in findings()["node_maintenance"]
    assert "node maintenance" in str(list(AuditEntry.objects.values()))
    later_ms = clock.now_ms() + 7_201_000
    monkeypatch.setattr(clock, "now_ms", lambda: later_ms)
    cluster.invalidate_cache()
    assert (current_plan().given_up, findings()) == (("node-3",), {})


def test_maintenance_is_started_and_ended_in_the_admin(four, client):
    url = reverse("admin:node-maintenance", args=["node-2"])
    assert "The maximum is" in client.post(url, {"lasts_seconds": "31 days"}).text
    for end in (lambda: client.post(url, {"end": ""}), lambda: run("maintenance end node-2")):
        assert (
            "Under maintenance for" in client.post(url, {"lasts_seconds": "1h"}, follow=True).text
        )
        end()
        assert node_maintenance.current() == {}
    with pytest.raises(CommandFailed, match="No node nobody"):
        run("maintenance start nobody")


def test_room_counts_only_disks_that_take_writes_and_each_file_system_once(region, monkeypatch):
    good = Disk(
        id="a", path="/a", use=DiskUse.IN_USE, state=DiskState.OK, total_bytes=1000, free_bytes=300
    )
    disks = (
        good,
        replace(good, id="same file system"),
        replace(good, device=1),
        replace(good, device=2, state=DiskState.FULL),
        replace(good, device=3, state=DiskState.FAILING),
        replace(good, device=4, use=DiskUse.DRAINING),
    )
    monkeypatch.setattr(disk_list, "all_disks", lambda: disks)
    assert room_of("node-1") == Room(500, 3000)


def test_small_changes_of_room_are_stored_only_near_the_end(four):
    four.change("node-2", disk_total_bytes=1000 * GIB)
    for reported, stored in ((500, 500), (499, 500), (2, 2), (1, 1), (0, 0), (-1, 0), (1, 1)):
        disk_space.ROOM_SECTION.receive("node-2", reported * GIB)
        assert room_of("node-2").free_bytes == stored * GIB


def test_peers_hear_at_once_that_a_node_is_full_and_has_room_again(crowded, monkeypatch):
    sent = []
    monkeypatch.setattr(broadcast, "send_gossip_section", lambda _, room: sent.append(room))
    for has_inodes in (True, False, False, True, True):
        monkeypatch.setattr(disk_reserve, "has_free_inodes", lambda _, has=has_inodes: has)
        disk_space.store_own_space()
    assert sent == [0, 12 * GIB]
