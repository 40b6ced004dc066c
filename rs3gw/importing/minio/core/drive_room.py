"""Reckons whether a copy of MinIO's objects fits beside them, before the node has a database."""

import math
from collections.abc import Sequence
from dataclasses import dataclass

from rs3gw.bodies.core import schemes
from rs3gw.bodies.core.schemes import Machine

# What a version takes in the database and its log, and in a backup of the index.
ROW_BYTES, BACKUP_ROW_BYTES = 2048, 512
# A new backup is written beside the last one.
BACKUPS_ON_DISK = 2


@dataclass(frozen=True, slots=True, kw_only=True)
class Drives:
    """What each drive may still take, without its reserve and the share of clients.

    Attributes:
        index_drive: The place of the one that has the database; None if it is elsewhere.
    """

    total_bytes: Sequence[int]
    usable_bytes: Sequence[int]
    index_drive: int | None


@dataclass(frozen=True, slots=True, kw_only=True)
class Objects:
    """The bytes that go into the database, into copies, and into the pieces of a code."""

    versions: int
    inline_bytes: int
    small_bytes: int
    large_bytes: int

    @property
    def database_bytes(self) -> int:
        return self.versions * ROW_BYTES + self.inline_bytes


def needed_bytes(objects: Objects, drives: Drives, parity: int) -> int:
    """Return what the copy takes on all drives together, if so many may fail."""
    large = _large_form(drives, parity)
    index_bytes = objects.database_bytes * (drives.index_drive is not None)
    copied_bytes = _copied_bytes(objects, parity) * (parity + 1)
    return index_bytes + copied_bytes + math.ceil(objects.large_bytes * large.cost)


def fits(objects: Objects, drives: Drives, parity: int) -> bool:
    free = list(drives.usable_bytes)
    if drives.index_drive is not None:
        free[drives.index_drive] -= objects.database_bytes
        if free[drives.index_drive] < 0:
            return False
    machines = [Machine("", tuple(free))]
    shares = (
        size_bytes / max(1, schemes.capacity_bytes(form, 0, machines))
        for size_bytes, form in (
            (_copied_bytes(objects, parity), schemes.copies_scheme(parity, machines)),
            (objects.large_bytes, _large_form(drives, parity)),
        )
    )
    return sum(shares) <= 1


def _copied_bytes(objects: Objects, parity: int) -> int:
    backup_bytes = objects.versions * BACKUP_ROW_BYTES + objects.inline_bytes
    return objects.small_bytes + bool(parity) * BACKUPS_ON_DISK * backup_bytes


def _large_form(drives: Drives, parity: int) -> schemes.Scheme:
    machines = (Machine("", tuple(drives.total_bytes)),)
    code = schemes.choose(parity, 0, machines) if parity else None
    return code or schemes.copies_scheme(parity, machines)
