"""Follows a file system through partitions, LVM, encryption and RAID down to its drives.

It reads only what Linux keeps in memory and shows to every user. It opens nothing in /dev, which
containers and the systemd units hide, so it wakes no drive.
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
LABEL_LENGTH_MAX = 64
SCSI_PAGE_HEADER_BYTES = 4
# Hypervisors, storage networks and RAID controllers hide the drives behind their volumes.
_VIRTUAL_BUS = re.compile(r"/(virtio\d|vbd-\d|session\d|rport-\d|rbd/|VMBUS)")
_VIRTUAL_MODEL = re.compile(
    r"qemu|vbox|vmware|virtual|bhyve|msft|amazon|google|nvme_card|cloud|volume|raid|perc|\bmr9",
    re.IGNORECASE,
)


def drives_under(device: int, source: str) -> tuple[Drive, ...]:
    """Return the drives of a file system; none unless all of them can be seen.

    Args:
        device: The file system's device number.
        source: What the table of mounts names as its source, such as /dev/mapper/data.
    """
    try:
        found = {whole for volume in _volumes(device, source) for whole in _whole_devices(volume)}
        return tuple(map(_identify, sorted(found)))
    except OSError:
        return ()


def request_counts(drive: Drive) -> tuple[str, ...]:
    """Return how many reads and writes a drive has completed."""
    counters = _read(SYSFS / "class/block" / Path(drive.device).name / "stat").split()
    return (*counters[:1], *counters[4:5])


def _volumes(device: int, source: str) -> list[Path]:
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
    """Return model and serial. Udev knows more: SCSI cuts models short, and USB hides serials."""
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
    # The kernel gives each drive that appears a new inode here, and since Linux 5.15 a number.
    inode, number = whole.stat().st_ino, _read(whole / "diskseq")
    model, serial = _read_labels(whole, (inode, number))
    is_virtual, name = _is_virtual(whole, model), whole.name
    if name.startswith("nvme") and not is_virtual:
        # Namespaces are parts of one drive. In a cloud, they are unrelated volumes.
        name = (whole / "device").resolve().name
    # Some USB enclosures give all their drives one serial.
    is_serial_unique = serial and "/usb" not in str(whole)
    return Drive(
        key=f"{name} {serial}"
        if is_serial_unique
        else f"{name} {_read(BOOT_ID)} {number or inode}",
        device=f"/dev/{whole.name}",
        model=model,
        serial=serial,
        is_virtual=is_virtual,
    )


def _is_virtual(whole: Path, model: str) -> bool:
    hardware = whole / "device"
    if not hardware.exists() or _VIRTUAL_BUS.search(str(whole)):
        return True
    if whole.name.startswith("nvme"):
        transports = {_read(one / "transport") for one in (hardware, *hardware.glob("nvme*"))}
        if transports - {"", "pcie"}:
            return True
    return bool(_VIRTUAL_MODEL.search(f"{_read(hardware / 'vendor')} {model}"))


def _read(file: Path, start: int = 0) -> str:
    with suppress(OSError):
        return file.read_bytes()[start:].decode("ascii", "ignore").strip()
    return ""


def _printable(label: str) -> str:
    return " ".join(re.findall(r"[!-~]+", label))[:LABEL_LENGTH_MAX]
