"""After a takeover, a drive's mount point stands for the node's hidden folder on that drive."""

import shutil

import pytest

from rs3gw.storage.disks import disk_changes, disk_list, disk_probes
from rs3gw.storage.errors import DiskError, NoSuchDisk


@pytest.fixture
def drives(node, settings, tmp_path):
    drives = [tmp_path / name for name in "abc"]
    for drive in drives:
        (drive / ".minio.sys").mkdir(parents=True)
    settings.RS3GW_BODY_DIRS = [str(drive / ".rs3gw") for drive in drives[:2]]
    disk_probes.check_all()
    return drives


def paths():
    return sorted(disk.path for disk in disk_list.all_disks() if disk.is_working)


def test_disk_is_found_by_its_mount_point(drives):
    assert disk_changes.named(f"{drives[0]}/").path == str(drives[0] / ".rs3gw")
    with pytest.raises(NoSuchDisk):
        disk_changes.named(str(drives[2]))


@pytest.mark.parametrize("is_path_given", [False, True])
def test_empty_drive_replaces_a_dead_one_at_its_mount_point(drives, is_path_given):
    before, old = paths(), disk_changes.named(str(drives[0]))
    shutil.rmtree(drives[0]), drives[0].mkdir()
    new = disk_changes.replace_disk(old, str(drives[0]) if is_path_given else "", allow_shared=True)
    assert new.id != old.id and paths() == before


def test_further_drive_gets_the_hidden_folder_and_a_known_one_is_not_added_again(drives):
    assert disk_changes.add(str(drives[2]), allow_shared=True).path == str(drives[2] / ".rs3gw")
    with pytest.raises(DiskError, match="already"):
        disk_changes.add(str(drives[0]))


def test_visible_folder_on_a_drive_of_minio_is_still_refused(drives):
    (drives[2] / "objects").mkdir()
    with pytest.raises(DiskError, match="would erase"):
        disk_changes.add(str(drives[2] / "objects"))
