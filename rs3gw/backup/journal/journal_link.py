"""Defines the part of a backup that tells a recovery which changes to replay from the journal.

A node can keep a backup of its database on the disks that store its objects, together with a
journal, which is a log of the later changes. Each change has a position, a number that only grows.
When the node writes a backup, it stores a `JournalLink` in the backup's manifest (its table of
contents). After the loss of the database, a recovery reads the link to match backup and journal.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any, Self

from rs3gw.common import json_codec
from rs3gw.storage.disks.blind_periods import Period


@dataclass(frozen=True, slots=True, kw_only=True)
class JournalLink:
    """A backup's positions in the journal, and the state of the disks when the backup was made.

    This is the section "journal" of the backup's manifest. Builds up to commit 6287348a wrote no
    such section. Their manifests get the default values, which mean that there is no journal.

    Attributes:
        after: The backup has all changes up to this position, so the replay begins after it.
        until: The database kept changing while the backup was written, so the backup may have some
            changes up to this position. A replay must get this far to give a consistent database.
        copy_count: The number of disks that keep the journal. If that many of the `working_disks`
            are missing at a recovery, the newest changes may be lost with them.
        working_disks: The IDs of all disks that worked when the backup was made.
        blind_periods: The time spans in which object files may have been written without the
            database knowing them, for example before a restore. Each key names a place that the
            node must still search for such files: a disk, an S3 backend or a storage class.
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
