"""Volumes are followed down to their drives, and disks that share one count as one."""

import os
import shutil
from dataclasses import replace

import pytest

from rs3gw.bodies.core import holdings
from rs3gw.storage.core import disk_states
from rs3gw.storage.core.disk_states import Disk, DiskState, DiskUse, Marker, Probe
from rs3gw.storage.core.drives import Drive, have_drive_in_common
from rs3gw.storage.core.pieces import Piece
from rs3gw.storage.disks import block_devices, shared_space


class Sysfs:
    """The files in which Linux describes block devices."""

    def __init__(self, root):
        self.root, self.folders, self.minors = root, {}, {}

    def drive(self, name, bus="", **labels):
        hardware = self.root / "devices" / (bus or f"ata-{name}")
        self._add(name, hardware / "block" / name)
        self.link(self.folders[name] / "device", hardware)
        for label, text in labels.items():
            (hardware / label).write_text(f"{text}\n", encoding="latin-1")

    def partition(self, name, whole):
        self._add(name, self.folders[whole] / name)
        (self.folders[name] / "partition").write_text("1\n")

    def volume(self, name, *lower):
        self._add(name, self.root / "devices/virtual/block" / name)
        for one in lower:
            self.link(self.folders[name] / "slaves" / one, self.folders[one])

    def drives(self, name):
        return block_devices.drives_under(os.makedev(8, self.minors[name]), "/dev/root")

    def link(self, path, target):
        path.parent.mkdir(parents=True, exist_ok=True)
        path.symlink_to(target)

    def _add(self, name, folder):
        minor = max(self.minors.values(), default=0) + 1
        self.folders[name], self.minors[name] = folder, minor
        folder.mkdir(parents=True)
        (folder / "dev").write_text(f"8:{minor}\n")
        (folder / "diskseq").write_text(f"{minor}\n")
        self.link(self.root / f"dev/block/8:{minor}", folder)


@pytest.fixture
def sysfs(tmp_path, monkeypatch):
    monkeypatch.setattr(block_devices, "SYSFS", tmp_path)
    monkeypatch.setattr(block_devices, "UDEV_DATA", tmp_path)
    found = Sysfs(tmp_path)
    for name in ("sda", "sdb"):
        found.drive(name, model="DISK 4000   ", vpd_pg80=f"\0\x80\0\x30   Z-{name}")
        found.partition(f"{name}1", name)
        found.partition(f"{name}2", name)
    return found


def test_partitions_lead_to_their_drive(sysfs):
    [drive] = sysfs.drives("sda1")
    assert drive.describe() == "/dev/sda (DISK 4000, serial Z-sda)" and not drive.is_virtual
    assert sysfs.drives("sda2") == (drive,) != sysfs.drives("sdb1")


def test_encryption_on_lvm_on_a_partition_of_a_raid(sysfs):
    sysfs.volume("md0", "sda1", "sdb1")
    sysfs.partition("md0p1", "md0")
    sysfs.volume("dm-0", "md0p1", "sda2")
    sysfs.volume("dm-1", "dm-0")
    assert [drive.device for drive in sysfs.drives("dm-1")] == ["/dev/sda", "/dev/sdb"]
    shutil.rmtree(sysfs.folders["sdb"])
    assert sysfs.drives("dm-1") == ()


def test_btrfs_has_all_its_devices_although_dev_is_hidden(sysfs, tmp_path, monkeypatch):
    sysfs.volume("dm-0", "sda1")
    (sysfs.folders["dm-0"] / "dm").mkdir()
    (sysfs.folders["dm-0"] / "dm/name").write_text("vault\n")
    for name in ("dm-0", "sdb2"):
        sysfs.link(tmp_path / "fs/btrfs/1234/devices" / name, sysfs.folders[name])
    (tmp_path / "mounts").write_text("9 1 0:40 / / rw - btrfs /dev/mapper/vault rw")
    monkeypatch.setattr(shared_space, "MOUNTS", tmp_path / "mounts")
    assert shared_space.space_at(tmp_path).drives == sysfs.drives("sda") + sysfs.drives("sdb")


@pytest.mark.parametrize(
    ("model", "transport", "is_one_drive"),
    [("SSD 990", "pcie", True), ("nvme_card-pd", "pcie", False), ("Linux", "tcp", False)],
)
def test_nvme_namespaces_are_one_drive_unless_virtual(sysfs, model, transport, is_one_drive):
    for name in ("nvme0n1", "nvme0n2"):
        sysfs.drive(name, "nvme/nvme0", model=model, serial="S1", transport=transport)
    assert have_drive_in_common(sysfs.drives("nvme0n1"), sysfs.drives("nvme0n2")) == is_one_drive


def test_virtual_and_unseen_volumes_are_only_assumed_to_be_separate(sysfs):
    sysfs.volume("loop0")
    sysfs.drive("vda", "virtio1")
    sysfs.drive("sdc", model="QEMU HARDDISK")
    sysfs.drive("sdd", "host3/session1")
    network = block_devices.drives_under(os.makedev(0, 50), "server:/export")
    for drives in (network, *map(sysfs.drives, ("loop0", "vda", "sdc", "sdd"))):
        assert Disk(id="", path="", drives=drives).is_assumed_separate
    assert not Disk(id="", path="", drives=sysfs.drives("sda")).is_assumed_separate


def test_drives_of_an_enclosure_with_one_serial_stay_apart(sysfs, tmp_path):
    def plug_in(name):
        sysfs.drive(name, f"usb1/{name}")
        (tmp_path / f"b8:{sysfs.minors[name]}").write_text("E:ID_SERIAL_SHORT=0123\n")
        return sysfs.drives(name)[0]

    drives = [plug_in("sdc"), plug_in("sdd")]
    shutil.rmtree(sysfs.folders["sdc"])
    drives.append(plug_in("sdc"))
    assert {one.serial for one in drives} == {"0123"} and len({one.key for one in drives}) == 3


def disks_on(layout):
    """Return a working disk of 100 bytes for each word; its letters are its drives."""
    working = {"use": DiskUse.IN_USE, "state": DiskState.OK, "total_bytes": 100}
    return [
        Disk(id=str(n), path=str(n), device=n, drives=tuple(map(drive_named, word)), **working)
        for n, word in enumerate(layout.split())
    ]


def drive_named(letter):
    return Drive(key=letter, device=f"/dev/sd{letter}", serial=letter.upper())


def probed(disks, disk, **found):
    found = {"device": disk.device, "total_bytes": 100, "marker": Marker("n", disk.id)} | found
    probes = {disk.path: Probe(**found)}
    return disk_states.apply_probes(disks, probes, listed=(), node_id="n", now_ms=1)


def test_volume_on_two_drives_ties_them_together_until_it_is_drained():
    *others, both = disks_on("a b c ab")
    assert disk_states.separate_sizes([*others, both]) == [300, 100]
    assert disk_states.separate_sizes([replace(both, use=DiskUse.DRAINED), *others]) == [100] * 3


def test_dead_drive_is_one_failure():
    first, second, other = disks_on("a a b")
    dead = [replace(disk, state=DiskState.MISSING) for disk in (first, second)]
    assert disk_states.separate_sizes([*dead, other]) == [-200, 100]
    assert disk_states.separate_sizes([dead[0], second, other]) == [100, 100]


@pytest.mark.parametrize(
    "found",
    [
        {},
        {"state": DiskState.FAILING, "drives": (Drive(key="?", device="/dev/sda"),)},
        {"state": DiskState.HANGING, "marker": None, "total_bytes": 0, "device": 9},
        {"marker": None, "device": 9, "drives": (drive_named("z"),)},
    ],
    ids=["only cached", "without its serial", "hanging", "unmounted"],
)
def test_drive_is_remembered_after_its_death(found):
    disks = disks_on("a")
    assert probed(disks, disks[0], **found)[0].describe_drives() == "/dev/sda (serial A)"


def test_healthy_drive_takes_the_name_of_a_dead_one_at_a_reboot():
    dead, other = disks_on("a b")
    other = replace(other, drives=(replace(drive_named("b"), warning="Worn."),))
    renamed = Drive(key="new", device="/dev/sda", serial="B")
    disks = [replace(dead, state=DiskState.MISSING), other]
    disks = probed(disks, other, device=dead.device, drives=(renamed,))
    assert disk_states.separate_sizes(disks) == [-100, 100]
    assert disks[0].describe_drives() == "formerly /dev/sda (serial A)"
    assert disks[1].drive_warning == "Worn."


@pytest.mark.parametrize(("count", "copies"), [(3, 0), (4, 1), (6, 1)])
def test_enough_pieces_on_one_drive_are_as_good_as_one_copy(count, copies):
    held = {"n": holdings.holding_of({Piece(4, number): 0 for number in range(count)})}
    assert holdings.failures_to_lose(holdings.group_of(held), held) == (copies, copies)
