"""The drives beneath a disk's file system."""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass, replace


@dataclass(frozen=True, slots=True, kw_only=True)
class Drive:
    """A device that fails as a whole.

    Attributes:
        key: Is the same for all volumes on the drive, and differs for a drive that takes its name.
        device: Its name when it was last seen, such as /dev/sdb. A reboot may change the name.
        is_virtual: Whether the kernel cannot see the hardware behind it.
        has_lost_name: Whether another drive has taken its name since.
        warning: Why SMART expects it to fail, as a sentence; "" if nothing is known against it.
    """

    key: str
    device: str
    model: str = ""
    serial: str = ""
    is_virtual: bool = False
    has_lost_name: bool = False
    warning: str = ""

    def describe(self) -> str:
        """Return words such as `/dev/sdb (ST4000VN008, serial ZGY1234)`."""
        known = ", ".join(filter(None, [self.model, self.serial and f"serial {self.serial}"]))
        name = f"formerly {self.device}" if self.has_lost_name else self.device
        return f"{name} ({known})" if known else name


def have_drive_in_common(some: Iterable[Drive], others: Iterable[Drive]) -> bool:
    return not {drive.key for drive in some}.isdisjoint(drive.key for drive in others)


def with_known_warnings(found: Iterable[Drive], known: Sequence[Drive]) -> tuple[Drive, ...]:
    """Return the drives of a probe with their warnings, even if a reboot has renamed them."""
    warnings = {drive.serial or drive.key: drive.warning for drive in known}
    return tuple(replace(one, warning=warnings.get(one.serial or one.key, "")) for one in found)
