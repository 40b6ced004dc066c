"""What the last check has found of one kept backup."""

from collections.abc import Collection, Sequence
from dataclasses import dataclass
from enum import StrEnum

LOST_NAMED_MAX = 5
# The most buckets with an unfinished import that the status of one backup names. The limit keeps
# statuses small, because they are sent to all nodes.
IMPORTING_NAMED_MAX = 20


class BackupHealth(StrEnum):
    WHOLE = "whole"
    # It has lacked objects from its beginning.
    INCOMPLETE = "incomplete"
    # Some of its files are damaged or deleted, but its index can be read.
    DAMAGED = "damaged"
    UNREADABLE = "unreadable"
    MISSING = "missing"
    # Its destination, or the node that reads it, does not answer.
    UNREACHABLE = "unreachable"

    @property
    def is_as_written(self) -> bool:
        return self in (BackupHealth.WHOLE, BackupHealth.INCOMPLETE)

    @property
    def can_be_opened(self) -> bool:
        return self.is_as_written or self is BackupHealth.DAMAGED


@dataclass(frozen=True, slots=True, kw_only=True)
class Verdict:
    """One backup at one destination.

    Attributes:
        lost_count: How many versions cannot be restored from it.
        lost: The first of them, as `bucket/key`.
        importing_count: How many buckets lack objects that an import had not copied yet.
        importing: The names of those buckets, up to `IMPORTING_NAMED_MAX`.
        key_bits: Which of its source's encryption keys it needs; None if that is unknown.
        is_accepted: A person has seen this loss, so it is no condition any more.
    """

    name: str
    health: BackupHealth = BackupHealth.WHOLE
    size_bytes: int = 0
    lost_count: int = 0
    lost: tuple[str, ...] = ()
    importing_count: int = 0
    importing: tuple[str, ...] = ()
    key_bits: str | None = None
    is_accepted: bool = False

    @property
    def loss(self) -> tuple[str, BackupHealth, int]:
        return self.name, self.health, self.lost_count


def to_bits(some: Collection[str], every: Sequence[str]) -> str:
    """Return a short text for a part of a list: a thousand backups may need a hundred keys."""
    return f"{sum(1 << place for place, one in enumerate(every) if one in some):x}"


def from_bits(bits: str, every: Sequence[str]) -> list[str]:
    number = int(bits, 16)
    return [one for place, one in enumerate(every) if number >> place & 1]
