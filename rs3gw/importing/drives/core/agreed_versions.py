"""Decides which versions of an object exist, when MinIO's drives are missing or disagree.

MinIO spreads each object over an erasure set of drives, one shard on each. Each drive keeps its own
list of the versions of a key (an object's name) in a file `xl.meta`, with one `Record` per version.
These lists can differ, so the import from MinIO's drives calls `agree` for each key.

`agree` counts the drives that have each version. Suppose that a set has 6 drives, and that any 4
shards give the object. The read quorum is then 4, and a version is one of three things:

- Readable: at least 4 drives have the version.
- Doubtful: fewer drives have it, but unreadable or healing drives can explain the shortage. For
  example, 3 drives have it and 1 is unreadable. A healing drive is a replacement that MinIO had not
  finished filling.
- A leftover of a delete or a failed write: for example, 2 drives have it and 4 sound drives do not.

Two smaller functions also count drives: `is_unknown` for a key that seems to be absent, and
`is_bucket` for a bucket's folder. A drive's "place" is its index in the erasure set.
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

        A readable version can be on fewer drives than that. An import by release 0.5.0 could
        mistake such a version for deleted, so the caller asks this to find skipped versions.

        Args:
            drives: The number of drives in the erasure set.
            missing: How many of the set's drives are absent. Each is assumed to have the version.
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
            They are listed newest first. The scan of the drives reports them as damaged.
        has_leftovers: Whether some drives have a version that was deleted, or never completed.
    """

    versions: list[Held] = field(default_factory=list)
    doubtful: list[Version] = field(default_factory=list)
    has_leftovers: bool = False


def agree(copies: Sequence[Copy], healing: Collection[int] = ()) -> Agreement:
    """Return the versions of a key that enough drives of an erasure set have.

    Drives are counted per write (one upload or delete marker), which is identified by its version
    id and its time. The id alone is not enough: without versioning, every write has the id `null`,
    and a drive that missed an overwrite still has the write before it. For each id, the newest
    write that is readable or doubtful wins.

    Args:
        copies: The key's records on each drive, in the order of the set.
        healing: The places of the drives that MinIO had not finished filling.

    Raises:
        BadFormat: A version cannot be decoded.
    """
    record_groups_by_write = _group_by_write(copies)
    agreement = Agreement()
    unreadable_count = sum(copy is None for copy in copies)
    decided_ids = set()
    writes_oldest_first = sorted(record_groups_by_write, key=_time_of)
    for version_id, modified_ns in reversed(writes_oldest_first):
        if version_id in decided_ids:
            continue
        # Each group has the records of drives with identical metadata, by place.
        groups = record_groups_by_write[version_id, modified_ns]
        # Every drive that has this write counts, even if its metadata differs from the others'.
        holders = {place: record for group in groups for place, record in group.items()}
        # The metadata on which most drives agree is used.
        largest_group = max(groups, key=len)
        version = xl_meta.parse_version(next(iter(largest_group.values())))
        read_quorum, write_quorum = _quorums(version, len(copies))
        if version.is_deleted:
            # Not a delete marker, but a deleted version whose record MinIO keeps until it has also
            # deleted the remote copies. Treat the write as if no drive had it.
            continue
        # Count the healing drives that can be read but lack this version.
        unhealed_count = sum(
            place not in holders and copies[place] is not None for place in healing
        )
        # In the best case, the unreadable drives have the version too, and the drives that the
        # unhealed ones replaced had it when MinIO acknowledged the write.
        might_be_readable = len(holders) + unreadable_count >= read_quorum
        might_have_been_acknowledged = (
            len(holders) + unreadable_count + unhealed_count >= write_quorum
        )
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
    """Group the drives' records first by write, and then by their metadata.

    The result is `{(version id, time): [group, ...]}`. A group is `{place: record}` for the drives
    whose records have the same `header`, MinIO's summary of the version's metadata.

    Usually a write has one group. A drive that has missed a change of tags or locks falls into a
    second group, but its shard is still good.
    """
    records_by_header: dict[bytes, dict[int, Record]] = defaultdict(dict)
    for place, records in enumerate(copies):
        # A drive lists its newest version first. Go oldest first, because `agree` sorts by time
        # alone, and writes with equal times keep the order in which they are found here.
        for record in reversed(records or ()):
            records_by_header[record.header][place] = record
    record_groups_by_write: dict[tuple[str, int], list[dict[int, Record]]] = defaultdict(list)
    for header, group in records_by_header.items():
        version_id, modified_ns = xl_meta.identify(header)
        record_groups_by_write[version_id, modified_ns].append(group)
    return record_groups_by_write


def is_unknown(copies: Sequence[Copy], healing: Collection[int] = ()) -> bool:
    """Return whether too few drives are reliable to prove that a key does not exist.

    That is so if over half of the drives are unreadable or healing. A key may then have been
    written to those drives alone. The arguments are those of `agree`.
    """
    unreliable = sum(copy is None or place in healing for place, copy in enumerate(copies))
    return 2 * unreliable > len(copies)


def is_bucket(holders: int, lacking: int, drives: int) -> bool:
    """Return whether a folder is a bucket, rather than a deleted bucket on an outdated drive.

    The folder is a bucket if at least as many drives have it as lack it, or if fewer than half of
    all drives lack it.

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
    layout = version.stored
    if layout is None:
        # The version is a delete marker, which has no shards. Half of the drives suffice to read.
        return (drives + 1) // 2, drives // 2 + 1
    if layout.data_shards == layout.parity_shards:
        # The data shards are exactly half of the drives, so a write needs one more.
        return layout.data_shards, layout.data_shards + 1
    return layout.data_shards, layout.data_shards
