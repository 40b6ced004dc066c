"""Decides which versions a key has, although MinIO's drives are missing, outdated or damaged.

MinIO spreads each object over an "erasure set" of drives, one shard on each, and any `data_shards`
of the shards give the object. Each drive keeps its own list of the key's versions (`Record`s, from
its file `xl.meta`), and these lists can differ. A drive's "place" is its position in the set. A
"healing" drive is a replacement that MinIO had not finished filling.

As in MinIO, an object exists if at least `data_shards` drives have it, and a delete marker exists
if half of the drives have it. A version on fewer drives counts as deleted only if the drives that
are missing or healing cannot explain that.
"""

from collections import defaultdict
from collections.abc import Collection, Sequence
from dataclasses import dataclass, field
from typing import NamedTuple

from rs3gw.importing.core import xl_meta
from rs3gw.importing.core.xl_meta import Record, Version

# One drive's records of a key: empty if the drive lacks the key, and None if the drive cannot be
# read.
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
    """The versions of a key on which the drives agree, the oldest first.

    Attributes:
        doubtful: The versions that too few drives have to be read, but that missing drives may
            have too, or that healing drives may have had.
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
    # `null`, and only the newest write that counts is kept.
    for version_id, modified_ns in reversed(writes):
        if version_id in decided_ids:
            continue
        groups = by_write[version_id, modified_ns]
        holders = {place: record for group in groups for place, record in group.items()}
        # The metadata on which most drives agree is used.
        largest_group = max(groups, key=len)
        version = xl_meta.parse_version(next(iter(largest_group.values())))
        read_quorum, write_quorum = _quorums(version, len(copies))
        if version.is_deleted:
            # This is no delete marker, but a record that MinIO hides from clients.
            continue
        # The number of readable healing drives that lack this version. The drives that they replace
        # may have had it.
        unhealed = sum(place not in holders and copies[place] is not None for place in healing)
        might_be_readable = len(holders) + unreadable >= read_quorum
        might_have_been_acknowledged = len(holders) + unreadable + unhealed >= write_quorum
        if len(holders) >= read_quorum:
            agreement.versions.append(Held(version, holders))
        elif might_be_readable or might_have_been_acknowledged:
            agreement.doubtful.append(version)
        else:
            # This write does not count, so an older write with the same id may still count.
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
    """Sort the drives' records by the write that made them, named by version id and time.

    Each write has a list of groups. A group has the records with the same header, by their drives'
    places. A write can have several groups, because a drive that has missed a change of tags or
    locks has another header. The shards on such a drive are still good.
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
    """Return whether over half of the drives are unreadable or healing.

    Those drives may then have a key of which the other drives know nothing.
    """
    unreliable = sum(copy is None or place in healing for place, copy in enumerate(copies))
    return 2 * unreliable > len(copies)


def is_bucket(holders: int, lacking: int, drives: int) -> bool:
    """Return whether a folder is a bucket, rather than a deleted bucket on an outdated drive.

    Args:
        holders: How many drives of the set have the folder.
        lacking: How many drives lack the folder, not counting missing or healing drives.
        drives: The number of drives in the erasure set.
    """
    is_lacking_on_minority = 2 * lacking < drives
    return holders >= lacking or is_lacking_on_minority


def _quorums(version: Version, drives: int) -> tuple[int, int]:
    """Return a version's read quorum and write quorum, as numbers of drives.

    The read quorum is needed to read the version. The write quorum had the version when MinIO
    acknowledged the write, and is always more than half of the drives.
    """
    stored = version.stored
    if stored is None:
        # A delete marker has no shards.
        return (drives + 1) // 2, drives // 2 + 1
    if stored.data_shards == stored.parity_shards:
        # The data shards are exactly half of the drives, so a write needs one more.
        return stored.data_shards, stored.data_shards + 1
    return stored.data_shards, stored.data_shards
