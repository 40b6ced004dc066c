"""Finds the physical drives beneath a file system, through partitions, LVM, encryption and RAID.

A node uses the result to notice that two of its storage folders share a drive, and so fail
together, and to tell the operator which drive to replace.

The module reads only what Linux keeps in memory and shows to every user, in /sys and in udev's
database. It opens nothing in /dev, which containers and the systemd units hide, and so it wakes no
sleeping drive.
"""

import os
import re
from collections.abc import Iterator
from contextlib import suppress
from functools import lru_cache
from pathlib import Path

from rs3gw.common import process_state
from rs3gw.storage.core.drives import Drive

SYSFS = Path("/sys")
UDEV_DATA = Path("/run/udev/data")
BOOT_ID = Path("/proc/sys/kernel/random/boot_id")
# How many characters of a drive's model or serial number are kept.
LABEL_LENGTH_MAX = 64
# The length of the header before the serial number in the SCSI page `vpd_pg80`.
SCSI_PAGE_HEADER_BYTES = 4
# Hypervisors, storage networks and RAID controllers hide the real drives behind their volumes.
# These two patterns recognise such a volume by its path in /sys, and by its vendor and model.
_VIRTUAL_BUS = re.compile(r"/(virtio\d|vbd-\d|session\d|rport-\d|rbd/|VMBUS)")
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
        found = {whole for volume in _volumes(device, source) for whole in _whole_devices(volume)}
        return tuple(map(_identify, sorted(found)))
    except OSError:
        return ()


def request_counts(drive: Drive) -> tuple[str, ...]:
    """Return the kernel's counts of a drive's completed reads and writes, as text.

    Callers only compare two results, to see whether the drive was in use between them.
    """
    counters = _read(SYSFS / "class/block" / Path(drive.device).name / "stat").split()
    # These are the first and the fifth number. Slices also work if the file could not be read.
    reads, writes = counters[:1], counters[4:5]
    return (*reads, *writes)


def _volumes(device: int, source: str) -> list[Path]:
    """Return the folders in /sys of the block devices that a file system lies on directly."""
    if os.major(device):
        return [SYSFS / f"dev/block/{os.major(device)}:{os.minor(device)}"]
    if not source.startswith("/dev/"):
        return []
    # A btrfs has a number of its own, and its source names only one of its devices.
    name = Path(os.path.realpath(source)).name
    for file_system in SYSFS.glob("fs/btrfs/*/devices"):
        members = list(file_system.iterdir())
        if any(name in (member.name, _read(member / "dm/name")) for member in members):
            return members
    return []


def _whole_devices(volume: Path) -> Iterator[Path]:
    """Yield the folders in /sys of the whole drives beneath a partition or a stacked volume."""
    volume = volume.resolve(strict=True)
    if (volume / "partition").exists():
        volume = volume.parent
    lower_volumes = list(volume.glob("slaves/*"))
    if not lower_volumes:
        yield volume
    for lower in lower_volumes:
        yield from _whole_devices(lower)


@process_state.resettable
@lru_cache(maxsize=1024)
def _read_labels(whole: Path, _version: tuple[int, str]) -> tuple[str, str]:
    """Return the model and the serial number of a drive; "" for what cannot be read.

    Udev's values are preferred, because in /sys SCSI cuts models short and USB hides serial
    numbers. The argument `_version` is only part of the cache key. It changes when another drive
    takes the same name.
    """
    udev = dict(re.findall(r"E:(\w+)=(.*)", _read(UDEV_DATA / f"b{_read(whole / 'dev')}")))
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

    Its key contains the serial number if that is unique. Otherwise the key is valid only until the
    next boot.
    """
    # The kernel gives each drive that appears a new inode here, and since Linux 5.15 a number.
    inode, number = whole.stat().st_ino, _read(whole / "diskseq")
    model, serial = _read_labels(whole, (inode, number))
    is_virtual, name = _is_virtual(whole, model), whole.name
    if name.startswith("nvme") and not is_virtual:
        # Namespaces are parts of one drive. In a cloud, they are unrelated volumes.
        name = (whole / "device").resolve().name
    # Some USB enclosures give all their drives one serial.
    is_serial_unique = bool(serial) and "/usb" not in str(whole)
    key = f"{name} {serial}" if is_serial_unique else f"{name} {_read(BOOT_ID)} {number or inode}"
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
    if not hardware.exists() or _VIRTUAL_BUS.search(str(whole)):
        return True
    if whole.name.startswith("nvme"):
        transports = {_read(one / "transport") for one in (hardware, *hardware.glob("nvme*"))}
        if transports - {"", "pcie"}:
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
