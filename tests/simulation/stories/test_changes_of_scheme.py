"""A change of scheme begins only when it fits. The disks here are small, and files fill them."""

import pytest

from cluster.core.node import LABEL_DISKS
from cluster.services import token_admission
from replication.models import ItemKind
from replication.repair.healing import disk_workers, healing_jobs
from replication.repair.placement import scheme_changes
from replication.repair.protection import goal_changes
from rs3gw.bodies.core.schemes import Goal
from rs3gw.bodies.steps import coding
from rs3gw.bodies.steps.coding import UNDROPPED_ROOM_SHARE
from rs3gw.storage.disks import disk_probes
from tests.simulation.regions.body_life import storage_nodes
from tests.simulation.regions.body_life.disk_region import own_file_system
from tests.simulation.regions.body_life.small_disks import MB, use_small_disks
from tests.simulation.regions.sites import US

LARGE_BYTES, SMALL_BYTES = 600_000, 500_000
SMALL_DISK = "2-disk-0"


@pytest.fixture
def sizes(monkeypatch):
    """The bytes of each disk, by the name of its folder."""
    return use_small_disks(monkeypatch)


@pytest.fixture
def filled(region_with_disks, monkeypatch, sizes):
    """Starts a region with some objects."""

    def start(*disks, count=12, size_bytes=LARGE_BYTES, goal=None):
        region = region_with_disks(*disks)
        for _ in range(count):
            region.put(size_bytes)
        if goal:
            region.protect(**goal)
        region.wait()
        settle(region)
        return region

    monkeypatch.setattr(scheme_changes, "CHECKED_BYTES_MIN", 1)
    # In this one thread, coding would wait for drops that cannot run meanwhile.
    monkeypatch.setattr(coding, "UNDROPPED_ROOM_SHARE", 1000)
    return start


def check_changes(monkeypatch, *, is_on):
    """Turn the check for room on or off. Without it, a region stores what 0.4.0 has left behind."""
    monkeypatch.setattr(scheme_changes, "CHECKED_BYTES_MIN", 1 if is_on else 2**60)


def settle(region):
    region.wait_for(lambda: region.nodes[0].api("GET", "protection/progress")["is_done"])


def wanted(region):
    return region.nodes[0].api("GET", "protection")["wanted"]


def all_files(region):
    return {path for key in region.objects for path in region.files(key)}


def failed_disks_survived(region):
    """Return the least of any object, by its files."""
    return min(max(n - k for k, n in region.form(key).items()) for key in region.objects)


@pytest.mark.parametrize(
    ("goal", "size_bytes"),
    [({"disks": 2}, LARGE_BYTES), ({"disks": 2, "nodes": 0}, SMALL_BYTES), (None, LARGE_BYTES)],
)
def test_small_second_node_changes_nothing_until_it_has_room(filled, sizes, goal, size_bytes):
    region = filled(5, goal=goal, size_bytes=size_bytes)
    before = all_files(region)
    second = region.join(1)
    region.wait(3)
    assert all_files(region) == before
    assert wanted(region)["nodes"] == 0
    assert f"to {second.name}, or delete objects" in wanted(region)["held_back"]
    assert "Add a node" not in str(region.nodes[0].api("GET", "overview")["findings"])
    for node in region.nodes:
        region.put(size_bytes, node=node)

    sizes["2-disk-1"] = 30 * MB
    region.add_disk(second)
    region.wait_for(lambda: not wanted(region)["held_back"])
    settle(region)
    for key in region.objects:
        assert any(path.parents[3] in second.disks for path in region.files(key))
    region.require_readable()


def test_command_in_the_notice_uses_the_small_node(filled):
    region = filled(5, goal={"disks": 2})
    region.join(1)
    region.wait_for(lambda: "`rs3gw protection set --nodes 0`" in wanted(region)["held_back"])
    findings = region.nodes[0].api("GET", "overview")["findings"]
    assert "scheme_lacks_room" in [one["id"] for one in findings]
    assert "Add disks" in region.nodes[0].api("GET", "protection/preview?nodes=1")["obstacle"]
    region.nodes[0].api("POST", "protection", {"nodes": 0})
    region.wait_for_forms(large={4: 6}, small={})
    assert not wanted(region)["held_back"]


def test_join_is_told_its_change_and_must_leave_room_for_clients(filled):
    [member] = filled(5, goal={"disks": 2}).nodes
    token = member.api("POST", "cluster/join-tokens", {})
    assert "one failed node" in token["notice"]

    def notice_for(disks):
        request = {"public_key": "a" * 64, "address": "127.0.0.1:9", "version": "", "region": US}
        request["labels"] = {LABEL_DISKS: disks}
        with member.entered():
            return token_admission.handle_join_request(token["token_id"], "new", request)["notice"]

    just_enough, ample = notice_for("1x8.5e+06"), notice_for("1x3.0e+07")
    assert "stay 2+2 pieces, and none go to new" in just_enough
    assert "set --nodes 1" in just_enough
    assert "change from 2+2 pieces to 3 copies" in ample
    assert "waits" not in ample


def test_coding_leaves_room_to_clients_while_old_files_wait_to_be_dropped(filled, monkeypatch):
    region = filled(4, count=16)
    monkeypatch.setattr(coding, "UNDROPPED_ROOM_SHARE", UNDROPPED_ROOM_SHARE)
    with region.nodes[0].entered():
        goal_changes.change(Goal(disks=1), author="")
        for _ in range(8):
            healing_jobs.count_round()
            disk_workers.work_on("", ItemKind.FETCH)
            # That is the time for one batch.
            disk_workers.work_on(coding.WORKER, ItemKind.FETCH, storage_nodes.COMMIT_SECONDS)
    assert 0 < sum(2 in region.form(key) for key in region.objects) <= 5


def test_higher_replication_factor_waits_for_room(filled, sizes, settings):
    settings.RS3GW_REPLICATION_FACTOR = 1
    region = filled(3, 1)
    settings.RS3GW_REPLICATION_FACTOR = 2
    for node in region.nodes:
        region.start(node)
    region.wait(3)
    region.put(LARGE_BYTES)
    region.wait_for_forms(large={1: 1}, small={})
    assert "2 copies" in wanted(region)["held_back"]
    sizes[SMALL_DISK] = 20 * MB
    region.wait_for_forms(large={1: 2}, small={})


@pytest.mark.parametrize("is_upgrade", [False, True])
def test_disks_that_turn_out_to_be_one_keep_their_code(filled, monkeypatch, is_upgrade):
    check_changes(monkeypatch, is_on=not is_upgrade)
    region = filled(4, goal={"disks": 2})
    check_changes(monkeypatch, is_on=True)
    monkeypatch.setattr(
        disk_probes, "space_at", lambda p: own_file_system(str(p).replace("-disk-3", "-disk-2"))
    )
    region.start(region.nodes[0])
    region.wait(4)
    assert [region.form(key) for key in region.objects] == [{2: 4}] * len(region.objects)
    assert "3 copies waits for room" in wanted(region)["held_back"]
    assert region.nodes[0].api("GET", "protection")["degraded_objects"] == len(region.objects)
    region.put(LARGE_BYTES)


@pytest.mark.parametrize(("goal", "form"), [({}, {2: 4}), ({"nodes": 0}, {4: 6})])
def test_region_that_an_unchecked_change_has_filled_gets_out(filled, monkeypatch, goal, form):
    check_changes(monkeypatch, is_on=False)
    region = filled(5, count=14, goal={"disks": 2})
    region.join(1)
    region.wait(6)
    region.protect(disks=2, **goal)
    region.wait(2)
    assert region.s3("PUT", "refused", body="x" * 2 * LARGE_BYTES).status == 503

    def is_out():
        assert failed_disks_survived(region) >= 2
        return all(region.form(key) == form for key in region.objects)

    check_changes(monkeypatch, is_on=True)
    for node in region.nodes:
        region.start(node)
    region.wait_for(is_out, ticks=60)
    region.wait()
    region.put(2 * LARGE_BYTES)
    region.require_readable()


def test_full_region_that_has_reached_its_protection_keeps_it(filled, monkeypatch, sizes):
    check_changes(monkeypatch, is_on=False)
    region = filled(5, 1, count=8, goal={"disks": 2})
    region.put(LARGE_BYTES)
    region.wait(2)
    before = all_files(region)
    check_changes(monkeypatch, is_on=True)
    for node in region.nodes:
        region.start(node)
    region.wait(3)
    assert wanted(region)["nodes"] == 1
    assert all_files(region) >= before
