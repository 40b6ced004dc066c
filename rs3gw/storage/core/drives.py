"""Describes the physical drives beneath the file system of a disk.

In rs3gw a *disk* is a folder in which a node keeps the bytes of objects, and a *drive* is the
hardware. Two disks on the same drive fail together, so they must not both count towards an object's
protection. `disks.block_devices` finds the drives, and `disks.smart_checks` adds their warnings.
"""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass, replace


@dataclass(frozen=True, slots=True, kw_only=True)
class Drive:
    """A physical device that fails as a whole.

    Attributes:
        key: Identifies the drive while it stays attached; a reboot may change the key. Two disks on
            one drive see the same key, even on different partitions. Another drive that later gets
            the same device name has another key.
        device: The drive's name when it was last seen, such as /dev/sdb. A reboot may change it.
        is_virtual: Whether the kernel cannot see the hardware behind the drive, as in a cloud.
        has_lost_name: Whether the name in `device` now belongs to another drive.
        warning: Why the drive's self-monitoring (SMART) expects it to fail, as a sentence; "" if
            there is no warning.
    """

    key: str
    device: str
    model: str = ""
    serial: str = ""
    is_virtual: bool = False
    has_lost_name: bool = False
    warning: str = ""

    def describe(self) -> str:
        """Return a description for people, such as `/dev/sdb (ST4000VN008, serial ZGY1234)`."""
        details = []
        if self.model:
            details.append(self.model)
        if self.serial:
            details.append(f"serial {self.serial}")
        name = f"formerly {self.device}" if self.has_lost_name else self.device
        return f"{name} ({', '.join(details)})" if details else name


def have_drive_in_common(some: Iterable[Drive], others: Iterable[Drive]) -> bool:
    """Return whether two collections of drives share at least one drive."""
    keys = {drive.key for drive in some}
    return any(drive.key in keys for drive in others)


def with_known_warnings(found: Iterable[Drive], known: Sequence[Drive]) -> tuple[Drive, ...]:
    """Return the drives that were just `found`, with the warnings of the drives `known` before.

    A regular probe of a disk finds its drives anew, but does not read their SMART warnings. So each
    drive keeps its previous warning. A drive that is not among the `known` gets no warning.
    """
    warnings = {_identity(drive): drive.warning for drive in known}
    return tuple(replace(drive, warning=warnings.get(_identity(drive), "")) for drive in found)


def _identity(drive: Drive) -> str:
    """Return a drive's serial number, which no reboot changes, or its `key` if it has none."""
    return drive.serial or drive.key
