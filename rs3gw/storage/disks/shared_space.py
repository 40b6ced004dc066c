"""Finds out which folders draw on the same free space, and on which drives.

Each subvolume of a btrfs and each dataset of a ZFS pool has a device number of its own.
"""

import os
import re
import zlib
from contextlib import suppress
from pathlib import Path
from typing import NamedTuple

from rs3gw.storage.core.drives import Drive
from rs3gw.storage.disks.block_devices import drives_under

MOUNTS = Path("/proc/self/mountinfo")
# Above every device number of Linux.
_POOL_NUMBERS = 2**48


class Space(NamedTuple):
    """See the fields of `Disk` with these names."""

    device: int
    dataset: int = 0
    drives: tuple[Drive, ...] = ()


def space_at(path: str | Path) -> Space:
    """Return what a folder draws on; raise `OSError` if it does not exist."""
    device = Path(path).stat().st_dev
    with suppress(OSError, ValueError):
        numbers, kind, source = _mount_of(os.path.realpath(path))
        if kind == "btrfs":
            device = os.makedev(*map(int, numbers.split(":")))
        if kind == "zfs":
            pool, dataset = (
                zlib.crc32(os.fsencode(name)) for name in (source.split("/")[0], source)
            )
            return Space(_POOL_NUMBERS + pool, dataset)
        return Space(device, drives=drives_under(device, source))
    return Space(device)


def _mount_of(path: str) -> tuple[str, str, str]:
    """Return `major:minor`, type and source of the innermost mount that holds a path."""
    longest, found = 0, ("", "", "")
    for line in os.fsdecode(MOUNTS.read_bytes()).splitlines():
        _, _, numbers, _, escaped, rest = line.split(" ", 5)
        point = re.sub(r"\\([0-7]{3})", lambda code: chr(int(code[1], 8)), escaped).rstrip("/")
        if len(point) >= longest and f"{path}/".startswith(f"{point}/"):
            kind, source, *_ = rest.partition(" - ")[2].split(" ")
            longest, found = len(point), (numbers, kind, source)
    return found
