"""Healthy disks are enough: a member takes those of a dead one, or its own with a new index."""

import errno
import json

import pytest
from django.conf import settings

from cluster import selectors as cluster
from replication.models import DeletedBody
from replication.repair.healing import majority_writes
from rs3gw.common import clock
from rs3gw.start import folder_locks
from rs3gw.storage.core.disk_states import MARKER_NAME
from rs3gw.storage.disks import disk_list, unknown_files
from tests.simulation.regions.body_life.coded_regions import (
    LARGE,
    SMALL,
    coded,
    pass_grace_periods,
    wait_until_coded,
)
from tests.simulation.regions.body_life.disk_region import SMALL_BYTES
from tests.simulation.regions.body_life.storage_nodes import StorageNode, hash_of

MODE = "RS3GW_REPLICATION_MODE"


@pytest.fixture
def pair(region_with_disks):
    """Two nodes whose large object needs the disks of both."""
    region = region_with_disks(2, 2)
    region.protect(disks=1, nodes=0)
    region.wait()
    region.put_some(1)
    wait_until_coded(region)
    return region


def on(node, function):
    with node.entered():
        return function()


def kill(region, *nodes):
    for node in nodes:
        region.stop(node)
    region.wait_for(lambda: on(region.up[0], cluster.health).failed_nodes == len(nodes))


def add(node, disk):
    return node.rest("POST", "disks/", {"path": str(disk)})


def change_marker(disk, **changes):
    values = json.loads((disk / MARKER_NAME).read_text()) | changes
    (disk / MARKER_NAME).write_text(json.dumps({k: v for k, v in values.items() if v}))


def contents(disk):
    """Return the bytes of a disk's files, except for the lock that each start takes first."""
    files = (path for path in disk.rglob("*") if path.is_file())
    return {path: path.read_bytes() for path in files if path.name != folder_locks.FILE_NAME}


def disk_states(node):
    return [disk.state for disk in on(node, disk_list.all_disks)]


def unknown_hashes(node):
    return on(node, lambda: {row.name[:64] for row in unknown_files.waiting()})


def start_with_new_index(region, old):
    directory = old.directory.with_name(f"{old.directory.name}-new")
    node = StorageNode(old.region, old.number, old.secret, directory, region.up[:1])
    node.disks, node.settings["RS3GW_BODY_DIRS"] = old.disks, old.settings["RS3GW_BODY_DIRS"]
    region.nodes[old.number - 1] = region.connect(node)
    node.settings |= {name: old.settings[name] for name in old.settings.keys() & {MODE}}
    node.start()
    node.create_admin()
    return node


def leave_file(node, byte):
    """Put the file of a write that no member has heard of onto a disk of a node."""
    name = hash_of(byte * SMALL_BYTES)
    trace = next(node.disks[0].glob("disk-*")) / "blobs" / name[:2] / name
    trace.parent.mkdir(parents=True, exist_ok=True)
    trace.write_bytes(byte * SMALL_BYTES)
    node.files()
    return trace


def test_removal_names_its_loss_and_disks_of_an_older_release_undo_it(pair):
    one, two = pair.nodes
    kill(pair, two)
    path = f"cluster/nodes/{two.name}"
    found = one.api("GET", f"{path}/effects?step=remove")
    lost = [key for key in pair.objects if pair.s3("GET", key).status != 200]
    assert found["lost_objects"] == len(lost) > 0
    assert all(f"docs/{key}" in found["effects"][0]["text"] for key in lost)
    assert "ok" not in {effect["tone"] for effect in found["effects"]}
    answer = one.api("POST", f"{path}/leave", {"is_forced": True})
    assert "rs3gw disks add" in answer["loss"] and "room" not in answer
    pass_grace_periods(pair)

    for disk in two.disks:
        change_marker(disk, cluster_id="")
        assert add(one, disk).status_code < 300
    one.disks += two.disks
    pair.wait_for_forms(large={3: 4}, small={1: 2})
    pair.require_readable()


def test_failed_member_that_returns_leaves_its_former_disks_alone(pair):
    one, two = pair.nodes
    kill(pair, two)
    assert all(add(one, disk).status_code < 300 for disk in two.disks)
    pair.wait(3)
    pair.require_readable()
    assert one.api("GET", f"cluster/nodes/{two.name}/effects?step=remove")["lost_objects"] == 0
    assert one.api("GET", "protection")["unreadable_objects"] == 0

    pair.start(two)
    pass_grace_periods(pair)
    assert disk_states(two) == ["refused"] * 2
    assert "has not failed" in add(two, two.disks[0]).text
    pair.require_readable()


def test_disks_of_running_members_and_of_strangers_stay_as_they_are(pair):
    one, two = pair.nodes
    disk = two.disks[0]

    def refusal():
        before, answer = contents(disk), add(one, disk)
        assert answer.status_code >= 400 and contents(disk) == before
        return answer.text

    assert "has not failed" in refusal()
    kill(pair, two)
    change_marker(disk, cluster_id="another")
    assert "another region" in refusal()
    change_marker(disk, cluster_id="")
    for file in list(disk.glob("disk-*/*/??/*")):
        file.rename(file.with_name(f"{file.name[:56]}00000000{file.name[64:]}"))
    assert "another region" in refusal()

    change_marker(two.disks[1], cluster_id="another")
    before, new = list(map(contents, two.disks)), start_with_new_index(pair, two)
    pair.wait_for(lambda: on(new, cluster.has_vote))
    assert disk_states(new) == ["refused"] * 2 and list(map(contents, two.disks)) == before


def test_namesake_of_another_region_cannot_give_its_disk_to_a_member(pair):
    one, two = pair.nodes
    kill(pair, two)
    change_marker(disk := two.disks[0], node_id=one.name, cluster_id="another")
    before, answer = contents(disk), add(one, disk)
    assert "another region" in answer.text and contents(disk) == before


def test_unknown_files_stay_on_a_disk_that_has_not_proven_its_region(region_with_disks):
    region = coded(region_with_disks(2, 2, 2))
    old = region.nodes[2]
    region.put_some(3)
    wait_until_coded(region)
    switch_to_quorum(region)
    trace = leave_file(old, b"q")
    kill(region, old)
    change_marker(old.disks[0], cluster_id="")

    new = start_with_new_index(region, old)
    region.wait_for(lambda: disk_states(new) == ["ok"] * 2)
    pass_grace_periods(region)
    assert trace.exists() and trace.name in unknown_hashes(new)


def test_takeover_that_a_crash_has_interrupted_can_be_repeated(pair):
    one, two = pair.nodes
    kill(pair, two)
    for number, disk in enumerate(two.disks):
        former_id = json.loads((disk / MARKER_NAME).read_text())["disk_id"]
        change_marker(disk, node_id=one.name, disk_id=f"{number:08}", former_id=former_id)
        assert add(one, disk).status_code < 300
    pair.wait(3)
    pair.require_readable()


def test_two_of_three_members_take_their_disks_back(region_with_disks):
    region = coded(region_with_disks(2, 2, 2))
    lost, files = region.nodes[1:], region.files(LARGE)
    kill(region, *lost)
    new = [start_with_new_index(region, old) for old in lost]
    region.wait_for(lambda: all(disk_states(node) == ["ok"] * 2 for node in new))
    region.wait(4)
    region.require_readable()
    assert region.files(LARGE) == files
    assert add(new[0], new[0].disks[0]).status_code < 300


def test_files_of_deleted_objects_go_and_that_of_an_unheard_write_stays(region_with_disks):
    region = coded(region_with_disks(2, 2, 2))
    old = region.nodes[2]
    trace = leave_file(old, b"x")
    kill(region, old)
    for key in (LARGE, SMALL):
        assert region.s3("DELETE", key).status == 204
    pass_grace_periods(region)
    assert not region.files(LARGE)

    new = start_with_new_index(region, old)
    assert region.files(LARGE)
    region.wait_for(lambda: unknown_hashes(new) == {trace.name})
    pass_grace_periods(region)
    assert region.files(LARGE) == region.files(SMALL) == []
    assert unknown_hashes(new) == {trace.name} and trace.name in new.files()

    assert on(region.nodes[0], DeletedBody.objects.exists)
    clock.sleep(15 * 86_400)
    region.wait_for(lambda: not on(region.nodes[0], DeletedBody.objects.exists))


def switch_to_quorum(region):
    for node in region.nodes:
        node.settings[MODE] = "quorum"
        node.restart()
        region.wait()
    clock.sleep(2 * majority_writes.MARGIN_MS / 1000)
    region.wait(3)


def test_files_from_the_time_of_quorum_writes_go_and_earlier_ones_stay(region_with_disks):
    region = coded(region_with_disks(2, 2, 2))
    old = region.nodes[2]
    of_async_write = leave_file(old, b"a")
    switch_to_quorum(region)
    never_acknowledged = leave_file(old, b"q")
    kill(region, old)

    new = start_with_new_index(region, old)
    region.wait_for(lambda: unknown_hashes(new) == {of_async_write.name})
    pass_grace_periods(region)
    assert of_async_write.exists() and not never_acknowledged.exists()
    region.require_readable()


def test_member_that_restarts_on_a_full_disk_does_not_vouch_at_once(region_with_disks, monkeypatch):
    def fail_for_lack_of_space(*_, **__):
        raise OSError(errno.ENOSPC, "No space left on device")

    region = coded(region_with_disks(2, 2, 2))
    switch_to_quorum(region)
    with region.nodes[0].entered():
        with monkeypatch.context() as full_disk:
            full_disk.setattr(majority_writes, "write_durably", fail_for_lack_of_space)
            majority_writes.begin_anew()
        restarted_ms = clock.now_ms()
        majority_writes.observe()
        record = json.loads((settings.RS3GW_DATA_DIR / majority_writes.FILE_NAME).read_text())
    assert record["since_ms"] >= restarted_ms + majority_writes.MARGIN_MS


@pytest.mark.parametrize("doubt", ["a majority is lost", "a bucket is async"])
def test_unknown_file_stays_if_a_quorum_proves_nothing(region_with_disks, doubt):
    region = coded(region_with_disks(2, 2, 2))
    if doubt == "a bucket is async":
        region.nodes[0].api("PUT", "buckets/docs/consistency/", {"write": "async"})
    switch_to_quorum(region)
    lost = region.nodes[1:] if doubt == "a majority is lost" else region.nodes[2:]
    trace = leave_file(lost[-1], b"x")
    kill(region, *lost)

    new = [start_with_new_index(region, old) for old in lost][-1]
    region.wait_for(lambda: unknown_hashes(new) == {trace.name})
    pass_grace_periods(region)
    assert unknown_hashes(new) == {trace.name} and trace.exists()


@pytest.mark.parametrize("absent", ["its node", "the witnesses"])
def test_file_stays_if_nobody_saw_how_it_was_written(region_with_disks, absent):
    """Its node may have been given an asynchronous mode meanwhile, and have lost that too."""
    region = coded(region_with_disks(2, 2, 2))
    *witnesses, old = region.nodes
    switch_to_quorum(region)
    kill(region, *([old] if absent == "its node" else witnesses))
    region.wait(2)
    unseen = leave_file(old, b"u")
    if absent == "the witnesses":
        region.stop(old)
        for node in witnesses:
            region.start(node)
        region.wait_for(lambda: on(region.up[0], cluster.health).failed_nodes == 1)

    new = start_with_new_index(region, old)
    region.wait_for(lambda: unknown_hashes(new) == {unseen.name})
    pass_grace_periods(region)
    assert unknown_hashes(new) == {unseen.name} and unseen.exists()
