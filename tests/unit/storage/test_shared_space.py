"""Subvolumes of one btrfs and datasets of one ZFS pool count as one file system."""

import pytest

from rs3gw.storage.core.disk_states import Disk, DiskState, DiskUse, sharing_file_system, space_of
from rs3gw.storage.disks import shared_space


@pytest.mark.parametrize(
    ("mounts", "total"),
    [
        ([(40, "btrfs /dev/sdb"), (40, "btrfs /dev/sdb"), (41, "btrfs /dev/sdc")], 200),
        ([(40, "zfs tank"), (41, "zfs tank/b"), (42, "zfs other/c")], 230),
    ],
)
def test_shared_free_space_is_counted_once(tmp_path, monkeypatch, mounts, total):
    table, disks = tmp_path / "mountinfo", []
    lines = [
        rf"9 1 0:{minor} / {tmp_path.resolve()}/disk\040{number} rw shared:1 - {source} rw"
        for number, (minor, source) in enumerate(mounts)
    ]
    table.write_text("\n".join([*lines, "1 0 8:1 / / rw - ext4 /dev/sda rw"]))
    monkeypatch.setattr(shared_space, "MOUNTS", table)
    working = {"use": DiskUse.IN_USE, "state": DiskState.OK, "total_bytes": 100, "free_bytes": 70}
    for name in "012":
        folder = tmp_path / f"disk {name}" / "objects"
        folder.mkdir(parents=True)
        device, dataset, _ = shared_space.space_at(folder)
        disks.append(Disk(id=name, path=str(folder), device=device, dataset=dataset, **working))

    assert space_of(disks) == (140, total)
    assert sharing_file_system(disks) == [disks[:2]]
