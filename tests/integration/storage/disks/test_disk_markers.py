"""A disk knows whose it is, wherever it is mounted."""

import json

import pytest

from replication.repair.healing import disk_jobs
from rs3gw.common import identity
from rs3gw.storage.core.disk_states import sharing_file_system
from rs3gw.storage.disks import disk_changes, disk_list, disk_probes
from rs3gw.storage.errors import DiskError
from tests.helpers.servers import wait_until
from tests.integration.storage.disks.disk_helpers import (
    checked,
    files_on,
    put_many,
    read_all,
    remount,
    run_jobs,
    unmount,
)


def swap(one, other):
    between = one.rename(one.with_name("between"))
    other.rename(one)
    between.rename(other)


def test_marker_names_node_and_disk(mounts):
    marker = json.loads((mounts[0] / "rs3gw-disk.json").read_text())
    assert marker.pop("key_id")
    assert marker == {"node_id": identity.load().node_id, "disk_id": checked(mounts[0]).id}


@pytest.mark.parametrize("is_checked", [True, False])
def test_nothing_is_written_to_folder_of_unmounted_disk(mounts, is_checked):
    written = put_many(10, "before")
    unmount(mounts[0])
    if is_checked:
        checked(mounts[0])
    written |= put_many(30)
    assert checked(mounts[0]).state == "missing" and not list(mounts[0].iterdir())
    with pytest.raises(DiskError, match="Mount it, or replace it"):
        disk_jobs.add(str(mounts[0]))
    remount(mounts[0])
    assert checked(mounts[0]).state == "ok" and read_all(written) == written


def test_swapped_paths_are_followed(mounts):
    written, first = put_many(20), checked(mounts[0]).id
    swap(mounts[0], mounts[1])
    assert checked(mounts[1]).id == first
    assert {disk.state for disk in disk_list.all_disks()} == {"ok"}
    assert read_all(written) == written


def test_empty_folder_after_swap_is_missing_disk_not_new_one(mounts):
    second = checked(mounts[1]).id
    unmount(mounts[1])
    swap(mounts[0], mounts[1])
    assert (checked(mounts[0]).id, checked(mounts[0]).state) == (second, "missing")
    assert not list(mounts[0].iterdir())


def test_disk_of_another_node_is_refused(mounts, settings, tmp_path):
    foreign = tmp_path / "foreign"
    foreign.mkdir()
    (foreign / "rs3gw-disk.json").write_text('{"node_id": "node-9", "disk_id": "0123abcd"}')
    with pytest.raises(DiskError, match="belongs to the node node-9"):
        disk_jobs.add(str(foreign))
    settings.RS3GW_BODY_DIRS = [*settings.RS3GW_BODY_DIRS, str(foreign)]
    assert checked(foreign).state == "refused"
    put_many(20)
    assert [path.name for path in foreign.iterdir()] == ["rs3gw-disk.json"]
    unmount(foreign)
    assert checked(foreign).state == "missing" and not list(foreign.iterdir())


def test_second_path_of_one_folder_is_refused(node, settings, tmp_path):
    (tmp_path / "a").mkdir()
    (tmp_path / "link").symlink_to(tmp_path / "a")
    settings.RS3GW_BODY_DIRS = [str(tmp_path / "a"), str(tmp_path / "link")]
    disk_probes.check_all()
    assert f"same disk as {tmp_path / 'a'}" in checked(tmp_path / "link").problem
    assert checked(tmp_path / "a").takes_writes


def test_folders_on_one_file_system_are_noticed(mounts):
    assert [len(group) for group in sharing_file_system(disk_list.all_disks())] == [3]


def test_deleted_marker_is_written_again(mounts):
    (mounts[0] / "rs3gw-disk.json").unlink()
    assert checked(mounts[0]).state == "ok"


def test_disks_of_earlier_data_directory_are_untouched_until_added(mounts, settings):
    written = put_many(12)
    (settings.RS3GW_DATA_DIR / "disks.json").unlink()
    assert "earlier data directory" in checked(mounts[0]).problem
    for mount in mounts:
        disk_changes.add(str(mount))
    run_jobs()
    assert read_all(written) == written
    wait_until(lambda: sum(map(len, map(files_on, mounts))) == 12, seconds=20, what="one file each")


def test_disk_that_left_the_setting_keeps_its_bodies(mounts, settings):
    written = put_many(12)
    settings.RS3GW_BODY_DIRS = []
    assert checked(mounts[0]).state == "ok" and read_all(written) == written
