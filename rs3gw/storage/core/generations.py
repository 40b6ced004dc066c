"""Tells whether a disk is newer or older than the index.

After a disk has changed, it gets a stamp with a higher generation, in three durable steps: the
index notes the generation as `issued`, the disk gets the stamp, and the index notes it as
`written`. Wherever the power fails, the stamp lies between these two. Any other stamp proves that
the disk or the database was replaced.

A generation is the time in Unix seconds, unless that would not be higher than the last one.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from enum import Enum, auto


@dataclass(frozen=True, slots=True)
class Stamp:
    """What a disk says; the defaults stand for a disk without a stamp.

    Attributes:
        is_alone: The node had no other member, so nobody else has its index.
    """

    generation: int = 0
    is_alone: bool = False


class Age(Enum):
    OLDER = auto()
    SAME = auto()
    NEWER = auto()


@dataclass(frozen=True, slots=True)
class Expected:
    """What the index knows of a disk's stamp.

    Attributes:
        noticed: A generation from another index, to which the node has reacted already.
        contents: Describes what the disk had when it got its stamp.
    """

    written: int = 0
    issued: int = 0
    noticed: int = 0
    contents: str = ""

    @property
    def highest(self) -> int:
        return max(self.issued, self.noticed)

    def age_of(self, generation: int) -> Age:
        if generation > self.highest:
            return Age.NEWER
        return Age.OLDER if generation < self.written else Age.SAME


def describe_newer_disks(paths: Sequence[str]) -> str:
    """Return why a lone node with these newer disks is unconfirmed."""
    return (
        f"Its database is older than its disks {', '.join(paths)}. If you have a newer database or "
        "backup, stop the node and put that back. `rs3gw confirm --dry-run` says what the disks "
        "can give."
    )
