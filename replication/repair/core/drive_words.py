"""Writes the sentences that tell an operator which disks of this node fail together.

A *disk* is a folder in which the node stores objects, and a *drive* is the hardware beneath it.
Disks that share a drive or a file system count as one disk for the protection of objects. This
module is pure.
"""

from collections.abc import Iterable, Iterator, Sequence

from rs3gw.storage.core.disk_states import Disk, DiskUse, by_drive, sharing_drive


def shared(disks: Sequence[Disk]) -> Iterator[str]:
    """Yield a sentence for each group of disks that count as one disk."""
    return map(why_one, sharing_drive(disks))


def why_one(group: Sequence[Disk]) -> str:
    """Return a sentence that says what a group of disks shares: a file system, or drives."""
    if len({disk.device for disk in group}) == 1:
        return f"{_paths(group)} are on one file system, so they count as one disk."
    drives = {drive.key: drive.describe() for disk in group for drive in disk.drives}
    where = "are on the same drive" if len(drives) == 1 else "overlap on their drives"
    return f"{_paths(group)} {where}, {_listed(drives.values())}, so they count as one disk."


def not_covered(disks: Sequence[Disk], beside_index: Sequence[Disk]) -> Iterator[str]:
    """Yield the entries for a list of risks against which the node's several disks do not protect.

    The risks are hardware that the disks may share unseen, and the loss of the drive with the data
    directory. A node with fewer than two separate drives gets no entries.

    Args:
        beside_index: The disks that share a drive with the data directory, which has the database.
    """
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
    """Return the paths of some disks as a list in words."""
    return _listed(disk.path for disk in disks)


def _listed(names: Iterable[str]) -> str:
    """Sort names and join them as "a, b and c". There must be at least one name."""
    *others, last = sorted(names)
    return f"{', '.join(others)} and {last}" if others else last
