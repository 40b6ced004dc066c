"""Names the copies at an endpoint, and decides when one may be deleted.

A copy belongs to one move of one version, and moves are numbered. Two nodes that make the same move
write the same bytes under the same name. A name that is no longer needed is never needed again, so
a delete that arrives late does no harm.
"""

import re
from collections.abc import Collection
from enum import StrEnum
from typing import NamedTuple

_NAME = re.compile(r"([0-9a-f]{64})/([0-9]{1,19})-([0-9]{1,18})-([0-9]{1,9})")


class Copy(NamedTuple):
    sha256: str
    actor: int
    seq: int
    move: int

    def __str__(self) -> str:
        return f"{self.sha256}/{self.actor}-{self.seq}-{self.move}"


def parse(name: str) -> Copy | None:
    """Return the copy with this name; None for an object of another program."""
    match = _NAME.fullmatch(name)
    if match is None or int(match[2]) >= 2**63:
        return None
    return Copy(match[1], int(match[2]), int(match[3]), int(match[4]))


class CopyUsage(StrEnum):
    """Whether one node needs a copy.

    With `ON_MY_DISK` and `ON_OTHER_DISKS`, an object that was not moved has the same bytes. With
    `UNFINISHED`, the node knows no mark of the move that made the copy.
    """

    NEEDED = "needed"
    UNFINISHED = "unfinished"
    ON_MY_DISK = "on_my_disk"
    ON_OTHER_DISKS = "on_other_disks"
    UNUSED = "unused"


def may_delete(uses: Collection[str]) -> bool:
    """Return whether a copy may be deleted, given the `CopyUsage` that each node reports."""
    others = set(uses) - {CopyUsage.UNUSED}
    return others in (
        set(),
        {CopyUsage.ON_MY_DISK},
        {CopyUsage.ON_MY_DISK, CopyUsage.ON_OTHER_DISKS},
    )
