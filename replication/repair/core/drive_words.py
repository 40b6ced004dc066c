"""Builds the warnings that tell an operator which disks of this node fail together.

A *disk* is a folder in which the node stores objects, and a *drive* is the hardware beneath it.
One disk can span several drives, as on RAID. Disks that share a drive or a file system fail
together, so two copies on them are no safer than one copy: they "count as one disk".

The texts appear in the reports on disks, and where an operator sets or looks at the protection of
objects (how many disks may fail). This module does no I/O.
"""

from collections.abc import Iterable, Iterator, Sequence

from rs3gw.storage.core.disk_states import Disk, DiskUse, by_drive, sharing_drive


def shared(disks: Sequence[Disk]) -> Iterator[str]:
    """Yield a sentence for each group of two or more working disks that count as one disk."""
    groups = sharing_drive(disks)
    return map(why_one, groups)


def why_one(group: Sequence[Disk]) -> str:
    """Return a sentence on why disks count as one disk: they share a file system, or drives."""
    # `disk.device` is the device number of the disk's file system.
    file_systems = {disk.device for disk in group}
    if len(file_systems) == 1:
        return f"{_paths(group)} are on one file system, so they count as one disk."
    # `drive.key` identifies a drive, so a drive that lies under several disks is described once.
    descriptions = {drive.key: drive.describe() for disk in group for drive in disk.drives}
    relation = "are on the same drive" if len(descriptions) == 1 else "overlap on their drives"
    return (
        f"{_paths(group)} {relation}, {_listed(descriptions.values())}, so they count as one disk."
    )


def not_covered(disks: Sequence[Disk], beside_index: Sequence[Disk]) -> Iterator[str]:
    """Yield the failures that spreading the objects over this node's disks does not protect from.

    The operator sees the texts as the items of a list of what is "not covered", so they are not
    whole sentences. There are at most two:

    - disks may share hardware that the node cannot see;
    - the node stops if the drive with its data directory fails.

    Nothing is yielded unless at least two of the disks in use fail separately.

    Args:
        disks: All disks of this node.
        beside_index: The disks that share a drive with the data directory. That directory holds
            the node's database, which is called the index.
    """
    in_use = [disk for disk in disks if disk.is_working and disk.use == DiskUse.IN_USE]
    # `by_drive` puts the disks that fail together into one group.
    groups_failing_separately = by_drive(in_use)
    if len(groups_failing_separately) < 2:
        return
    # A disk is only assumed to be separate from the others if its drives are unknown or virtual.
    assumed_separate = [disk for disk in in_use if disk.is_assumed_separate]
    if assumed_separate:
        which = "its disks" if assumed_separate == in_use else _paths(assumed_separate)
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
