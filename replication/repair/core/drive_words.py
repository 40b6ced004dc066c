"""Says in words which disks of this node fail together, and where that cannot be seen."""

from collections.abc import Iterable, Iterator, Sequence

from rs3gw.storage.core.disk_states import Disk, DiskUse, by_drive, sharing_drive


def shared(disks: Sequence[Disk]) -> Iterator[str]:
    """Yield a sentence for each group of disks that count as one."""
    return map(why_one, sharing_drive(disks))


def why_one(group: Sequence[Disk]) -> str:
    if len({disk.device for disk in group}) == 1:
        return f"{_paths(group)} are on one file system, so they count as one disk."
    drives = {drive.key: drive.describe() for disk in group for drive in disk.drives}
    where = "are on the same drive" if len(drives) == 1 else "overlap on their drives"
    return f"{_paths(group)} {where}, {_listed(drives.values())}, so they count as one disk."


def not_covered(disks: Sequence[Disk], beside_index: Sequence[Disk]) -> Iterator[str]:
    """Yield the failures of one drive that may cost more than one disk."""
    in_use = [disk for disk in disks if disk.is_working and disk.use == DiskUse.IN_USE]
    if len(by_drive(in_use)) < 2:
        return
    if assumed := [disk for disk in in_use if disk.is_assumed_separate]:
        which = "its disks" if assumed == in_use else _paths(assumed)
        yield (
            f"Shared hardware: this node cannot see the drives behind {which}, so they are only "
            "assumed to fail separately."
        )
    if beside_index:
        yield (
            f"This node staying up when the drive of {_paths(beside_index)} fails: its data "
            "directory is there too."
        )


def _paths(disks: Iterable[Disk]) -> str:
    return _listed(disk.path for disk in disks)


def _listed(names: Iterable[str]) -> str:
    *others, last = sorted(names)
    return f"{', '.join(others)} and {last}" if others else last
