"""Decides which versions of an object exist, when MinIO's drives are missing or disagree.

The import from MinIO's drives calls `agree` for each key (object name) that it reads there.

MinIO spreads each object over an "erasure set" of drives, one shard on each, and any `data_shards`
of the shards give the object. Each drive keeps its own list of the key's versions, in its file
`xl.meta`, with one `Record` for each version. These lists can differ. A drive's "place" is its
position in the set. A "healing" drive is a replacement that MinIO had not finished filling.

As in MinIO, an object exists if at least `data_shards` drives have it, and a delete marker exists
if at least half of the drives have it. A version on fewer drives is "doubtful" if unreadable or
healing drives can explain the shortage. Otherwise it is a "leftover" of a delete or a failed write.
"""

from collections import defaultdict
from collections.abc import Collection, Sequence
from dataclasses import dataclass, field
from typing import NamedTuple

from rs3gw.importing.core import xl_meta
from rs3gw.importing.core.xl_meta import Record, Version

# One drive's copy of a key's list of versions. It is empty if the drive lacks the key, and None if
# the drive cannot be read.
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
        _, write_quorum = _quorums(self.version, drives)
        return len(self.records) + missing >= write_quorum


@dataclass(slots=True)
class Agreement:
    """What the drives of an erasure set, taken together, say about the versions of a key.

    Attributes:
        versions: The versions that are on enough drives to be read, the oldest first.
        doubtful: The versions that are on too few drives to be read, but may not have been deleted:
            unreadable drives may have them, or drives that were replaced may have had them.
            The scan of the drives reports these versions as damaged.
        has_leftovers: Whether some drives have a version that was deleted, or never completed.
    """

    versions: list[Held] = field(default_factory=list)
    doubtful: list[Version] = field(default_factory=list)
    has_leftovers: bool = False


def agree(copies: Sequence[Copy], healing: Collection[int] = ()) -> Agreement:
    """Return the versions of a key that enough drives of an erasure set have.

    Args:
        copies: The key's records on each drive, in the order of the set.
        healing: The places of the drives that MinIO had not finished filling.

    Raises:
        BadFormat: A version cannot be decoded.
    """
    by_write = _group_by_write(copies)
    agreement = Agreement()
    unreadable = sum(copy is None for copy in copies)
    decided_ids = set()
    writes = sorted(by_write, key=_time_of)
    # Take the newest write first. In a bucket without versioning every write has the version id
    # `null`. So once a write is found readable or doubtful, older writes with its id are skipped.
    for version_id, modified_ns in reversed(writes):
        if version_id in decided_ids:
            continue
        groups = by_write[version_id, modified_ns]
        # Every drive that has this write counts, even if its metadata differs from the others'.
        holders = {place: record for group in groups for place, record in group.items()}
        # The metadata on which most drives agree is used.
        largest_group = max(groups, key=len)
        version = xl_meta.parse_version(next(iter(largest_group.values())))
        read_quorum, write_quorum = _quorums(version, len(copies))
        if version.is_deleted:
            # `is_deleted` does not mean a delete marker, which is judged below like any version.
            # This version itself was deleted, and MinIO keeps its record only until a replica or
            # the data in a remote tier is deleted too. It is neither returned nor counted as a
            # leftover, and an older write with the same id is still considered.
            continue
        # The number of readable healing drives that lack this version. The drives that they replace
        # may have had it.
        unhealed = sum(place not in holders and copies[place] is not None for place in healing)
        # In the best case the unreadable drives have the version too. Unhealed drives cannot help
        # to read the version, but their predecessors may have helped to acknowledge its write.
        might_be_readable = len(holders) + unreadable >= read_quorum
        might_have_been_acknowledged = len(holders) + unreadable + unhealed >= write_quorum
        if len(holders) >= read_quorum:
            agreement.versions.append(Held(version, holders))
        elif might_be_readable or might_have_been_acknowledged:
            agreement.doubtful.append(version)
        else:
            # This write is a leftover, so an older write with the same id may still be the version.
            agreement.has_leftovers = True
            continue
        decided_ids.add(version_id)
    agreement.versions.reverse()
    return agreement


def _time_of(write: tuple[str, int]) -> int:
    """Return the time in nanoseconds of a write, which is a pair of version id and time."""
    _, modified_ns = write
    return modified_ns


def _group_by_write(copies: Sequence[Copy]) -> dict[tuple[str, int], list[dict[int, Record]]]:
    """Group the drives' records by the write that made them, named by version id and time.

    Each write maps to a list of groups. A group has the records whose `header`, MinIO's summary of
    the version, is identical, by their drives' places. Usually a write has one group. A drive that
    has missed a change of tags or locks has another header, but its shard is still good.
    """
    by_header: dict[bytes, dict[int, Record]] = defaultdict(dict)
    for place, records in enumerate(copies):
        # A drive lists its newest version first. Writes with equal times keep the order found here.
        for record in reversed(records or ()):
            by_header[record.header][place] = record
    by_write: dict[tuple[str, int], list[dict[int, Record]]] = defaultdict(list)
    for header, group in by_header.items():
        version_id, modified_ns = xl_meta.identify(header)
        by_write[version_id, modified_ns].append(group)
    return by_write


def is_unknown(copies: Sequence[Copy], healing: Collection[int] = ()) -> bool:
    """Return whether too few drives are reliable to prove that a key does not exist.

    That is so if over half of the drives are unreadable or healing. A key may then have been
    written to those drives alone. The arguments are those of `agree`.
    """
    unreliable = sum(copy is None or place in healing for place, copy in enumerate(copies))
    return 2 * unreliable > len(copies)


def is_bucket(holders: int, lacking: int, drives: int) -> bool:
    """Return whether a folder is a bucket, rather than a deleted bucket on an outdated drive.

    The folder counts as deleted only if at least half of all drives lack it, and more drives lack
    it than have it.

    Args:
        holders: How many drives of the set have the folder.
        lacking: How many drives lack the folder, not counting missing or healing drives.
        drives: The number of drives in the erasure set.
    """
    is_lacking_on_minority = 2 * lacking < drives
    return holders >= lacking or is_lacking_on_minority


def _quorums(version: Version, drives: int) -> tuple[int, int]:
    """Return a version's read quorum and write quorum, as numbers of drives.

    The read quorum is how many drives must have the version for it to be read. The write quorum is
    how many had to store it before MinIO acknowledged the write, always more than half of them.
    """
    stored = version.stored
    if stored is None:
        # A delete marker has no shards.
        return (drives + 1) // 2, drives // 2 + 1
    if stored.data_shards == stored.parity_shards:
        # The data shards are exactly half of the drives, so a write needs one more.
        return stored.data_shards, stored.data_shards + 1
    return stored.data_shards, stored.data_shards
