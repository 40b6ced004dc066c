"""Links a backup on a node's disk to the journal that continues the backup.

A node can keep a backup of its database on the disks that store its objects, together with a
journal of the later changes. Each change has a position, a number that only grows. The link is
stored in the backup's manifest (its table of contents), and tells a recovery from which position to
replay the journal.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any, Self

from rs3gw.common import json_codec
from rs3gw.storage.disks.blind_periods import Period


@dataclass(frozen=True, slots=True, kw_only=True)
class JournalLink:
    """The section "journal" of a backup's manifest.

    A manifest without this section gets the default values, which mean that the backup has no
    journal. Builds up to commit 6287348a wrote such manifests.

    Attributes:
        after: The backup has all changes up to this position, so the replay begins after it.
        until: The backup may also have changes up to this position, which were made while it was
            written. A replay must get at least this far to give a consistent database.
        copy_count: On how many disks the journal is kept. Which of the `working_disks` those are
            can change over time.
        working_disks: The IDs of all disks that worked when the backup was made.
        blind_periods: The time spans in which files may have been written that the database does
            not know, such as before a restore. Each place of storage (a disk, the S3 body store or
            a storage class) has one entry until the node has searched it for such files.
    """

    after: int = 0
    until: int = 0
    copy_count: int = 0
    working_disks: list[str] = field(default_factory=list)
    blind_periods: dict[str, Period] = field(default_factory=dict)

    @classmethod
    def of(cls, manifest: Mapping[str, Any]) -> Self:
        """Read the link from a backup's manifest."""
        return json_codec.decode(cls, manifest.get("journal", {}))

    def as_manifest(self) -> dict[str, Any]:
        """Return the link as a dictionary to be merged into a manifest."""
        return {"journal": json_codec.encode(self)}
