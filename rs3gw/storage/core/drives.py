"""The drives beneath a disk's file system."""

from dataclasses import dataclass


@dataclass(frozen=True, slots=True, kw_only=True)
class Drive:
    """A device that fails as a whole.

    Attributes:
        key: Is the same for all volumes on the drive, and differs for a drive that takes its name.
        device: Its name when it was last seen, such as /dev/sdb. A reboot may change the name.
        is_virtual: Whether the kernel cannot see the hardware behind it.
        warning: Why SMART expects it to fail, as a sentence; "" if nothing is known against it.
    """

    key: str
    device: str
    model: str = ""
    serial: str = ""
    is_virtual: bool = False
    warning: str = ""

    def describe(self) -> str:
        """Return words such as `/dev/sdb (ST4000VN008, serial ZGY1234)`."""
        known = ", ".join(filter(None, [self.model, self.serial and f"serial {self.serial}"]))
        return f"{self.device} ({known})" if known else self.device
