"""Reads which bodies a region named, without being asked for their bytes, under 0.5.0 or earlier.

Those releases took such an object and recorded the doubt in a register. The object may still be
here, and it must not entitle its region to the bytes. This release writes no such register.
"""

from typing import TypedDict

from replication.log import registers


class Unproven(TypedDict):
    """The value is empty. The name of the register is `REGION/SHA256`."""


UNPROVEN = registers.Kind("unproven-body", Unproven)


def is_unproven(region: str, sha256: str) -> bool:
    """Return whether 0.5.0 or earlier took a body's hash from a region in place of its bytes."""
    return UNPROVEN.read(f"{region}/{sha256}") is not None
