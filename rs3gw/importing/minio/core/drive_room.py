"""Estimates whether rs3gw can store MinIO's objects on the drives beside MinIO's own files.

A node that takes over the drives of a stopped MinIO copies all objects into its own format, on the
same drives. Before that, `volume_survey` calls `fits` to find the highest `parity` for which there
is room. `parity` is the number of drives that may fail without a loss of data.

The node will store tiny ("inline") objects in its database, small objects as `parity + 1` whole
copies, and large objects with erasure coding. A `Scheme` describes whole copies or an erasure code,
and its `cost` is the bytes on disk for each byte of an object. The module `schemes` plans for a
cluster, so it gets this node as a list of one nameless `Machine`.
"""

import math
from collections.abc import Sequence
from dataclasses import dataclass

from rs3gw.bodies.core import schemes
from rs3gw.bodies.core.schemes import Machine

# The estimated bytes that one object version takes in the database, including the database's log.
ROW_BYTES = 2048
# The estimated bytes that one object version takes in a backup of the database.
BACKUP_ROW_BYTES = 512
# Two backups of the database need room, because a new backup is written beside the last one.
BACKUPS_ON_DISK = 2
# The number of nodes that may fail. This node is the only one.
_NODE_FAILURES = 0


@dataclass(frozen=True, slots=True, kw_only=True)
class Drives:
    """The sizes of the drives, with one item for each drive.

    Attributes:
        usable_bytes: The free room, without the drive's reserve and without the room that is kept
            for clients' new writes.
        index_drive: The position, in both sequences, of the drive that has the database; None if
            the database is on none of these drives.
    """

    total_bytes: Sequence[int]
    usable_bytes: Sequence[int]
    index_drive: int | None


@dataclass(frozen=True, slots=True, kw_only=True)
class Objects:
    """The number of MinIO's object versions, and their bytes by the way they will be stored."""

    versions: int
    inline_bytes: int
    small_bytes: int
    large_bytes: int

    @property
    def database_bytes(self) -> int:
        """The estimated size of the database, including the inline objects."""
        return self.versions * ROW_BYTES + self.inline_bytes


def needed_bytes(objects: Objects, drives: Drives, parity: int) -> int:
    """Return the room that the objects and the database need on all drives, with redundancy."""
    large_scheme = _scheme_for_large_objects(drives, parity)
    database_bytes = 0 if drives.index_drive is None else objects.database_bytes
    all_copies_bytes = _bytes_of_one_copy(objects, parity) * (parity + 1)
    return database_bytes + all_copies_bytes + math.ceil(objects.large_bytes * large_scheme.cost)


def fits(objects: Objects, drives: Drives, parity: int) -> bool:
    """Return whether the objects fit on the drives if `parity` of the drives may fail.

    Comparing `needed_bytes` with the sum of the free room is not enough, because an object's copies
    or pieces must lie on different drives. So the capacity is computed for each of the two schemes.
    The two used fractions must add up to at most 1. For example, if the whole copies would fill 30%
    of their capacity, the large objects may fill 70% of theirs.
    """
    free = list(drives.usable_bytes)
    if drives.index_drive is not None:
        free[drives.index_drive] -= objects.database_bytes
        if free[drives.index_drive] < 0:
            return False
    machines = [Machine(node_id="", disks=tuple(free))]

    def fraction_used(size_bytes: int, scheme: schemes.Scheme) -> float:
        # The capacity is in bytes of objects, so the scheme's redundancy is already deducted.
        capacity_bytes = schemes.capacity_bytes(scheme, _NODE_FAILURES, machines)
        return size_bytes / max(1, capacity_bytes)

    copies_scheme = schemes.copies_scheme(parity, machines)
    copies_fraction = fraction_used(_bytes_of_one_copy(objects, parity), copies_scheme)
    large_fraction = fraction_used(objects.large_bytes, _scheme_for_large_objects(drives, parity))
    return copies_fraction + large_fraction <= 1


def _bytes_of_one_copy(objects: Objects, parity: int) -> int:
    """Return the size of one copy of everything that is stored as whole copies.

    These are the small objects and, if `parity` is not 0, the backups of the database, which the
    node keeps on several drives so that the database survives the loss of a drive.
    """
    if not parity:
        return objects.small_bytes
    backup_bytes = objects.versions * BACKUP_ROW_BYTES + objects.inline_bytes
    return objects.small_bytes + BACKUPS_ON_DISK * backup_bytes


def _scheme_for_large_objects(drives: Drives, parity: int) -> schemes.Scheme:
    """Return the storage scheme for large objects: an erasure code if possible, or else copies."""
    machines = (Machine(node_id="", disks=tuple(drives.total_bytes)),)
    # `choose` returns the cheapest erasure code, or None if whole copies are as good.
    erasure_code = schemes.choose(parity, _NODE_FAILURES, machines) if parity else None
    return erasure_code or schemes.copies_scheme(parity, machines)
