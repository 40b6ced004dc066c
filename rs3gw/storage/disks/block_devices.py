"""Finds the physical drives beneath a file system, through partitions, LVM, encryption and RAID.

A node calls `drives_under` for its storage folders. It uses the result to notice that two folders
share a drive, and so fail together, and to tell the operator which drive to replace.

The module reads only what Linux keeps in memory and shows to every user, in /sys and in udev's
database. It opens no device in /dev. So it wakes no sleeping drive, and it also works in containers
and under rs3gw's systemd units, which hide the devices.

A "volume" is any block device that a file system or another volume lies on: a partition, a device
of LVM, encryption or RAID, or a whole drive. Both volumes and drives are passed around as the paths
of their folders in /sys. A variable named `whole` is the folder of a whole drive.
"""

import os
import re
from collections.abc import Iterator
from contextlib import suppress
from functools import lru_cache
from pathlib import Path

from rs3gw.common import path_checks, process_state
from rs3gw.storage.core.drives import Drive

SYSFS = Path("/sys")
UDEV_DATA = Path("/run/udev/data")
BOOT_ID = Path("/proc/sys/kernel/random/boot_id")
# How many characters of a drive's model or serial number are kept.
LABEL_LENGTH_MAX = 64
# The file `vpd_pg80` in /sys has a SCSI drive's serial number, after a binary header of this size.
SCSI_PAGE_HEADER_BYTES = 4
# Hypervisors, storage networks and RAID controllers hide the real drives behind their volumes.
# This pattern recognises such a volume by its path in /sys. It matches virtio, Xen (vbd), iSCSI
# (session), Fibre Channel (rport), Ceph (rbd) and Hyper-V (VMBUS).
_VIRTUAL_BUS = re.compile(r"/(virtio\d|vbd-\d|session\d|rport-\d|rbd/|VMBUS)")
# This pattern recognises such a volume by its vendor and model. "nvme_card" is a Google Cloud disk,
# and "perc" and "mr9" are the RAID controllers Dell PERC and MegaRAID.
_VIRTUAL_MODEL = re.compile(
    r"qemu|vbox|vmware|virtual|bhyve|msft|amazon|google|nvme_card|cloud|volume|raid|perc|\bmr9",
    re.IGNORECASE,
)


def drives_under(device: int, source: str) -> tuple[Drive, ...]:
    """Return the drives of a file system; an empty tuple unless all of them can be found.

    Args:
        device: The file system's device number.
        source: The file system's source in the table of mounts, such as /dev/mapper/data.
    """
    try:
        volumes = _volumes(device, source)
        whole_drives = {whole for volume in volumes for whole in _whole_devices(volume)}
        return tuple(map(_identify, sorted(whole_drives)))
    except OSError:
        return ()


def request_counts(drive: Drive) -> tuple[str, ...]:
    """Return the kernel's counts of a drive's completed reads and writes, as text.

    `smart_checks` compares two results to see whether the drive was in use between them, and so is
    awake and can be asked for its SMART data.
    """
    counters = _read(SYSFS / "class/block" / Path(drive.device).name / "stat").split()
    # The first number counts reads, and the fifth writes. An unreadable file gives no numbers.
    reads, writes = counters[:1], counters[4:5]
    return (*reads, *writes)


def _volumes(device: int, source: str) -> list[Path]:
    """Return the folders in /sys of the block devices that a file system lies on directly."""
    # Most file systems have the device number of their block device. Others, such as btrfs, tmpfs
    # and NFS, get a made-up number whose major part is 0.
    if os.major(device) != 0:
        return [SYSFS / f"dev/block/{os.major(device)}:{os.minor(device)}"]
    if not source.startswith("/dev/"):
        return []
    # A btrfs may span several devices, of which `source` names only one. Find the btrfs that has
    # this device, and return all its devices.
    source_name = Path(os.path.realpath(source)).name
    for devices_folder in path_checks.matching(SYSFS / "fs/btrfs", "*/devices"):
        members = list(devices_folder.iterdir())
        # A device of the device mapper has two names, such as "dm-0" and, in `dm/name`, "data".
        if any(source_name in (member.name, _read(member / "dm/name")) for member in members):
            return members
    return []


def _whole_devices(volume: Path) -> Iterator[Path]:
    """Yield the folders in /sys of the whole drives beneath a partition or a stacked volume."""
    volume = volume.resolve(strict=True)
    if path_checks.exists(volume / "partition"):
        volume = volume.parent
    # The kernel lists the volumes that this one is built on in `slaves`.
    lower_volumes = path_checks.matching(volume / "slaves")
    if not lower_volumes:
        yield volume
    for lower in lower_volumes:
        yield from _whole_devices(lower)


@process_state.resettable
@lru_cache(maxsize=1024)
def _read_labels(whole: Path, _attachment_id: tuple[int, str]) -> tuple[str, str]:
    """Return the model and the serial number of a drive; "" for what cannot be read.

    Udev's values are preferred, because /sys has only a shortened model for SCSI drives, and no
    serial number for USB drives. `resettable` lets the cache be cleared with the process's other
    state.

    Args:
        _attachment_id: The inode of `whole` and the drive's sequence number, used only as a cache
            key. They change when another drive takes the same device name, so that the new drive
            does not get the old drive's cached labels.
    """
    # Udev has a file "b<major>:<minor>" for each block device, with lines such as "E:ID_MODEL=x".
    major_and_minor = _read(whole / "dev")
    udev_text = _read(UDEV_DATA / f"b{major_and_minor}")
    udev = dict(re.findall(r"E:(\w+)=(.*)", udev_text))
    model = udev.get("ID_MODEL") or _read(whole / "device/model") or _read(whole / "device/name")
    serial = (
        udev.get("ID_SCSI_SERIAL")
        or udev.get("ID_SERIAL_SHORT")
        or _read(whole / "device/serial")
        or _read(whole / "serial")
        or _read(whole / "device/vpd_pg80", SCSI_PAGE_HEADER_BYTES)
    )
    return _printable(model), _printable(serial)


def _identify(whole: Path) -> Drive:
    """Build the `Drive` for the folder of a whole drive in /sys.

    Callers compare the `key` of two results to tell whether they are the same drive. The key is the
    device's name and serial number. Without a trustworthy serial number, the name is combined with
    numbers that stay the same only until the drive is detached or the machine reboots.
    """
    # Each time that a drive is attached, its folder in /sys gets a new inode. Since Linux 5.15, the
    # drive also gets a new sequence number.
    inode = whole.stat().st_ino
    sequence_number = _read(whole / "diskseq")
    model, serial = _read_labels(whole, (inode, sequence_number))
    is_virtual = _is_virtual(whole, model)
    name = whole.name
    if name.startswith("nvme") and not is_virtual:
        # The NVMe namespaces nvme0n1 and nvme0n2 are parts of one drive, so both get the name of
        # their parent device. In a cloud, they are unrelated volumes and keep their names.
        name = (whole / "device").resolve().name
    # Some USB enclosures give all their drives one serial.
    is_serial_unique = bool(serial) and "/usb" not in str(whole)
    if is_serial_unique:
        key = f"{name} {serial}"
    else:
        key = f"{name} {_read(BOOT_ID)} {sequence_number or inode}"
    return Drive(
        key=key,
        device=f"/dev/{whole.name}",
        model=model,
        serial=serial,
        is_virtual=is_virtual,
    )


def _is_virtual(whole: Path, model: str) -> bool:
    """Return whether a block device is a virtual or network volume, and not a physical drive."""
    hardware = whole / "device"
    # A block device without any hardware, such as a loop device, has no link `device`.
    if not path_checks.exists(hardware) or _VIRTUAL_BUS.search(str(whole)):
        return True
    if whole.name.startswith("nvme"):
        # `hardware` is either the NVMe controller, or a subsystem with its controllers inside.
        controllers = (hardware, *path_checks.matching(hardware, "nvme*"))
        transports = {_read(controller / "transport") for controller in controllers}
        network_transports = transports - {"", "pcie"}
        if network_transports:
            return True
    return bool(_VIRTUAL_MODEL.search(f"{_read(hardware / 'vendor')} {model}"))


def _read(file: Path, start: int = 0) -> str:
    """Return the stripped text of a file from the byte `start` on; "" if it cannot be read."""
    with suppress(OSError):
        return file.read_bytes()[start:].decode("ascii", "ignore").strip()
    return ""


def _printable(label: str) -> str:
    """Reduce a label to printable ASCII words with single spaces, and limit its length."""
    return " ".join(re.findall(r"[!-~]+", label))[:LABEL_LENGTH_MAX]
