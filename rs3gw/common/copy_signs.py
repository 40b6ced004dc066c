"""Reports signs that a node is a copy or has old data, when they are found after its start.

The code that finds a sign does not judge it. `rs3gw.start.core.doubts` does, as it does at a start.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import NamedTuple

from rs3gw.common.slots import Slot


class NewerDisk(NamedTuple):
    """A disk whose stamp is newer than the database, and what that stamp says."""

    path: str
    generation: int
    was_alone: bool


@dataclass(frozen=True, slots=True, kw_only=True)
class Signs:
    """What was found. `copy_reason` and `is_journal_ahead` are those of the start's `History`."""

    copy_reason: str = ""
    is_journal_ahead: bool = False
    newer_disks: Sequence[NewerDisk] = ()


# Returns after the node has been marked as unconfirmed, if the signs call for that.
report: Slot[[Signs], None] = Slot()
