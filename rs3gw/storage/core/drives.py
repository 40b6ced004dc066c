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
        key: Identifies the drive. It is equal for all volumes on the drive, and differs for another
            drive that later gets the same device name.
        device: The drive's name when it was last seen, such as /dev/sdb. A reboot may change it.
        is_virtual: Whether the kernel cannot see the hardware behind the drive, as in a cloud.
        has_lost_name: Whether another drive has taken this device name since.
        warning: Why SMART expects the drive to fail, as a sentence; "" if there is no warning.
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
        known = ", ".join(details)
        name = f"formerly {self.device}" if self.has_lost_name else self.device
        return f"{name} ({known})" if known else name


def have_drive_in_common(some: Iterable[Drive], others: Iterable[Drive]) -> bool:
    """Return whether two collections of drives share at least one drive."""
    return not {drive.key for drive in some}.isdisjoint(drive.key for drive in others)


def with_known_warnings(found: Iterable[Drive], known: Sequence[Drive]) -> tuple[Drive, ...]:
    """Return newly `found` drives, each with the SMART warning that it had among the `known`.

    Drives are matched by their serial numbers if they have any, because a reboot may rename them.
    """
    warnings = {drive.serial or drive.key: drive.warning for drive in known}
    return tuple(replace(one, warning=warnings.get(one.serial or one.key, "")) for one in found)
