"""The database or a disk is put back to an earlier state, or a disk is away for a while."""

import contextlib
import shutil
import sqlite3
from itertools import count

import pytest

from rs3gw.backup.disk_layout import HEADS, files_on
from rs3gw.backup.journal import segments
from rs3gw.common import clock
from rs3gw.start.core.evidence import StartCommand
from rs3gw.start.starting import StartRefused
from rs3gw.storage.disks import disk_comparison, disk_stamps, location_fill
from tests.helpers import starts
from tests.simulation.regions.body_life.storage_nodes import Crash


def protected(region):
    region.protect(disks=2)
    grow(region)
    return region


def grow(region):
    region.put_some(1)
    settle(region)


def settle(region):
    region.wait_for_forms(large={2: 4} if len(region.disks) < 6 else {4: 6}, small={1: 3})
    clock.sleep(60)
    region.wait()


def copy_of(folder):
    """Return a function that puts the present state of a folder back."""
    kept = shutil.copytree(folder, f"{folder}-copy")
    return lambda: (shutil.rmtree(folder), shutil.copytree(kept, folder))


@contextlib.contextmanager
def rolled_back(node, *, with_directory=True):
    """Afterwards, the node has forgotten what happened in the block."""
    put_back = copy_of(node.directory)
    with contextlib.closing(sqlite3.connect(":memory:")) as snapshot:
        node.database.backup(snapshot)
        yield
        snapshot.backup(node.database)
    if with_directory:
        put_back()
    node.memory = None


def contents(disks):
    return {path: path.read_bytes() for disk in disks for path in disk.rglob("*") if path.is_file()}


def start(node):
    with node.entered():
        starts.start(StartCommand.COMMAND)
    node.restart()


def pass_hours(region):
    for _ in range(3):
        clock.sleep(3700)
        region.wait(2)


@pytest.mark.parametrize("with_directory", [True, False])
def test_old_database_does_not_start_beside_a_newer_index(region_with_disks, with_directory):
    region = protected(region_with_disks(4))
    [node] = region.nodes
    with rolled_back(node, with_directory=with_directory):
        grow(region)
    before = contents(region.disks)
    with pytest.raises(StartRefused, match=r"(?s)is older than the disks.*restore --from-disks"):
        start(node)
    assert contents(region.disks) == before


def test_disks_without_stamps_are_compared_by_their_backups(region_with_disks, monkeypatch):
    """So 0.4.0 has left them."""
    monkeypatch.setattr(disk_stamps, "renew_changed", list)
    monkeypatch.setattr(segments, "read_disk", lambda *_: segments.OnDisk())
    monkeypatch.setattr(disk_stamps, "renew", lambda _, above: above + 1)
    region = protected(region_with_disks(4))
    [node] = region.nodes
    with rolled_back(node):
        start(node), grow(region)
    with pytest.raises(StartRefused, match="is older than the disks"):
        start(node)


def test_newer_disks_that_are_mounted_late_stay_as_they_are(region_with_disks):
    region = protected(region_with_disks(4))
    [node] = region.nodes
    with rolled_back(node):
        grow(region)
    before = contents(region.disks)
    with region.without(*region.disks):
        start(node), region.wait(2)
    pass_hours(region)
    assert contents(region.disks) == before
    assert "the disks have a newer index" in node.api("GET", "confirmation")["summary"][0]


def test_unprotected_node_with_an_old_database_waits_for_a_person(region_with_disks):
    region = region_with_disks(2)
    [node] = region.nodes
    with rolled_back(node):
        key = region.put()
        region.wait()
    start(node)
    assert "older than its disks" in node.api("GET", "confirmation")["reason"]
    node.api("POST", "confirmation")
    pass_hours(region), start(node)
    assert node.api("GET", "confirmation")["is_confirmed"] and region.files(key)


def test_member_with_an_old_database_catches_up_by_itself(region_with_disks):
    region = protected(region_with_disks(2, 2, 2))
    with rolled_back(node := region.nodes[0]):
        grow(region)
    start(node), region.wait(6), settle(region)
    assert node.api("GET", "confirmation")["is_confirmed"]
    region.require_readable()


@pytest.mark.parametrize("is_restarted", [True, False])
def test_older_disk_gets_its_pieces_and_the_index_again(region_with_disks, is_restarted):
    region = protected(region_with_disks(4))
    disk = next(one for one in region.disks if files_on(one, HEADS))
    put_back = copy_of(disk)
    grow(region)
    [newest] = files_on(disk, HEADS)
    put_back()
    if is_restarted:
        start(region.nodes[0])
    settle(region)
    heads = [file.name for one in region.disks for file in files_on(one, HEADS)]
    assert len(heads) == 3 and all(one.name > newest.name for one in files_on(disk, HEADS))


def test_disk_that_was_away_counts_only_when_it_was_read(region_with_disks):
    region = protected(region_with_disks(4))
    lost = region.files("object-0")[0]
    with region.without(lost.parents[3]):
        region.wait()
    lost.unlink()
    assert not region.nodes[0].api("GET", "protection")["is_counted"]
    settle(region)


def test_files_that_were_rebuilt_elsewhere_leave_a_returning_disk(region_with_disks):
    region = protected(region_with_disks(5))
    with region.without(region.files("object-0")[0].parents[3]):
        settle(region)
    settle(region)
    region.require_readable()


def test_power_cut_around_a_stamp_needs_no_person_and_no_search(region_with_disks, monkeypatch):
    region = region_with_disks(2)
    [node], searched = region.nodes, []
    monkeypatch.setattr(disk_comparison, "compare_prefix", lambda *a: searched.append(a) or [])
    for commits in count():
        region.put(), clock.sleep(10)
        node.commits_left = commits
        with node.entered(), contextlib.suppress(Crash):
            location_fill.take_turn()
        has_crashed, node.commits_left = node.commits_left < 0, float("inf")
        start(node), region.wait()
        assert node.api("GET", "confirmation")["is_confirmed"] and len(searched) < 10
        if not has_crashed:
            break
    assert commits >= 2


def test_only_a_disk_that_has_changed_is_written(region_with_disks):
    region = region_with_disks(3)
    before = {disk: contents([disk]) for disk in region.disks}
    region.put(100), region.put(), region.wait(3)
    assert sum(contents([disk]) != before[disk] for disk in region.disks) == 1


def test_rebuild_does_not_wait_for_the_files_of_deleted_objects(region_with_disks, settings):
    settings.RS3GW_BLOB_GRACE_SECONDS = 3600
    region = protected(region_with_disks(5))
    dead = region.files("object-0")[0].parents[3]
    region.s3("DELETE", "object-0"), region.pull(dead), region.wait(6)
    assert region.nodes[0].api("GET", "protection/progress")["is_done"]
