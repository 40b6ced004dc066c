"""Detects whether a disk is newer or older than the node's index (its database of objects).

The two differ when somebody puts back an old copy of the database or of a disk. A node with an
old index would take the files of newer objects for garbage, and delete them.

Each disk therefore has a *stamp*: a small file with a generation number. After the files on a disk
have changed, the disk gets a higher generation, in three durable steps:

1. The index records the new generation as `issued`.
2. The disk gets the stamp.
3. The index records the generation as `written`.

Even if the power fails between two steps, the disk's generation is at least `written` and at most
`issued`. A lower generation shows that the disk is an old copy, and a higher generation shows that
the index is an old copy.

Generations always grow: a new generation is the present time in Unix seconds, or the highest known
generation plus one if that is more.

This module has the pure comparison. `disks.disk_stamps` reads and writes the stamps.
"""

from dataclasses import dataclass
from enum import Enum, auto


@dataclass(frozen=True, slots=True)
class Stamp:
    """The contents of a disk's stamp. The defaults stand for a disk without a stamp.

    Attributes:
        is_alone: Whether the node was the only node of its region (cluster) when it wrote the
            stamp. If so, no other node can supply the objects that an old index lacks.
    """

    generation: int = 0
    is_alone: bool = False


class Age(Enum):
    """How a disk compares with the index. `NEWER` means that the index is out of date."""

    OLDER = auto()
    SAME = auto()
    NEWER = auto()


@dataclass(frozen=True, slots=True)
class Expected:
    """What the index has recorded about the stamp of one disk.

    Attributes:
        written: The last generation that is known to have reached the disk.
        issued: The last generation that the node has begun to write to the disk.
        noticed: The highest generation that this index did not issue, but has accepted; 0 for none.
            For example, after the restore of a backup the node finds newer stamps and deals with
            them. From then on, stamps up to this generation no longer count as newer.
        contents: A fingerprint of the disk's files at the time of the stamp. The disk needs a new
            stamp when its fingerprint differs.
    """

    written: int = 0
    issued: int = 0
    noticed: int = 0
    contents: str = ""

    @property
    def highest(self) -> int:
        """The highest generation that the disk can have without being newer than the index."""
        return max(self.issued, self.noticed)

    def age_of(self, generation: int) -> Age:
        """Return how a disk whose stamp has this generation compares with the index."""
        if generation > self.highest:
            return Age.NEWER
        return Age.OLDER if generation < self.written else Age.SAME
