"""Decides which versions a key has, although drives are missing, outdated or damaged.

As in MinIO, an object exists if as many drives have it as its code needs, and a delete marker if
half of the drives have it. A version on fewer drives counts as deleted only if the drives that are
missing or healing cannot explain that.
"""

from collections import defaultdict
from collections.abc import Collection, Sequence
from dataclasses import dataclass, field
from typing import NamedTuple

from rs3gw.importing.core import xl_meta
from rs3gw.importing.core.xl_meta import Record, Version

# What one drive has of a key: no records if it lacks the key, None if that is not known.
Copy = Sequence[Record] | None


class Held(NamedTuple):
    """A version, and its record on each drive that has it, by the drive's place in the set."""

    version: Version
    records: dict[int, Record]

    def is_on_write_quorum(self, drives: int, missing: int) -> bool:
        """Return whether the version may be on as many drives as MinIO needs to accept a write.

        Args:
            drives: The number of drives in the erasure set.
            missing: The number of missing drives, each of which is assumed to have the version.
        """
        return len(self.records) + missing >= _quorums(self.version, drives)[1]


@dataclass(slots=True)
class Agreement:
    """The versions of a key, the oldest first.

    Attributes:
        doubtful: The versions that too few drives have to be read, but that missing drives may
            have too, or that healing drives may have had.
        has_leftovers: Whether some drives have a version that was deleted, or never completed.
    """

    versions: list[Held] = field(default_factory=list)
    doubtful: list[Version] = field(default_factory=list)
    has_leftovers: bool = False


def agree(copies: Sequence[Copy], healing: Collection[int] = ()) -> Agreement:
    """Compare what all drives of a set have; raise `BadFormat` if a version cannot be decoded.

    Args:
        healing: The places of the drives that MinIO had not finished filling.
    """
    by_header: dict[bytes, dict[int, Record]] = defaultdict(dict)
    for place, records in enumerate(copies):
        for record in reversed(records or ()):
            by_header[record.header][place] = record
    # A drive that has missed a change of tags or locks has another header, but good shards.
    by_write: dict[tuple[str, int], list[dict[int, Record]]] = defaultdict(list)
    for header, same in by_header.items():
        by_write[xl_meta.identify(header)].append(same)
    found, unknown, taken = Agreement(), sum(copy is None for copy in copies), set()
    # The newest first, because a write may replace the version `null`.
    for (version_id, _), groups in sorted(by_write.items(), key=lambda one: one[0][1])[::-1]:
        if version_id in taken:
            continue
        holders = {place: record for group in groups for place, record in group.items()}
        version = xl_meta.parse_version(next(iter(max(groups, key=len).values())))
        to_read, to_write = _quorums(version, len(copies))
        if version.is_deleted:
            continue
        unhealed = sum(place not in holders and copies[place] is not None for place in healing)
        if len(holders) >= to_read:
            found.versions.append(Held(version, holders))
        elif len(holders) + unknown >= min(to_read, to_write - unhealed):
            found.doubtful.append(version)
        else:
            found.has_leftovers = True
            continue
        taken.add(version_id)
    found.versions.reverse()
    return found


def is_unknown(copies: Sequence[Copy], healing: Collection[int] = ()) -> bool:
    """Return whether the drives that cannot be read may have a key that the others lack."""
    return 2 * sum(copy is None or at in healing for at, copy in enumerate(copies)) > len(copies)


def is_bucket(holders: int, lacking: int, drives: int) -> bool:
    """Return whether a folder is a bucket, rather than a deleted bucket on an outdated drive.

    Args:
        holders: How many drives of the set have the folder.
        lacking: How many drives lack the folder, not counting missing or healing drives.
    """
    return holders >= lacking or 2 * lacking < drives


def _quorums(version: Version, drives: int) -> tuple[int, int]:
    """Return how many drives must have a version to read it, and had it when it was answered."""
    if (stored := version.stored) is None:
        return (drives + 1) // 2, drives // 2 + 1
    return stored.data_shards, stored.data_shards + (stored.data_shards == stored.parity_shards)
