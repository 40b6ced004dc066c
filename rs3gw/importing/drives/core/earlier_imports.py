"""Decides why a version on MinIO's drives is not here, after an import that kept no records.

Release 0.5.0 copied the objects from the drives of a stopped MinIO into this region ("here")
without recording which versions had arrived. If such a version is absent now, either the import
missed it, or a client has deleted it and its tombstone (the record of the delete) has expired.

Fetching a deleted version undoes a client's delete, and removing MinIO's files of a missed version
loses data. So the answer is "unknown" unless the evidence decides. The main evidence is the
import's catalog, which is the list of versions that its scan of the drives found.

An "entry" is a version's row in this region's index, the database of objects.
"""

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from enum import Enum, auto

from rs3gw.importing.core.import_plan import ListedVersion


class Absence(Enum):
    """The reason why one of MinIO's versions has neither an entry nor a tombstone here."""

    NEVER_ARRIVED = auto()
    DELETED_HERE = auto()
    UNKNOWN = auto()


@dataclass(frozen=True, slots=True, kw_only=True)
class EarlierImport:
    """The facts that remain of an import from MinIO's drives that kept no record per version.

    Attributes:
        is_finished: Whether the import has run to its end. Until then, no tombstone of its bucket
            expired.
        was_cancelled: Whether the import was cancelled. Its bucket's tombstones could then expire
            although the import was not finished.
        scanned_ms: When the drives were listed for the import.
        since_ms: The import skipped the versions up to this date, because a previous import should
            have copied them. With 0, no version was skipped.
        failed_count: How many keys the import could not copy.
        failed_keys: The keys that the import could not copy. If there were many, this has only the
            first ones.
        is_index_the_same: False if the node has lost its records, and perhaps objects with them, as
            in a restore without the index. A version that the import listed may then be absent
            although no client deleted it.
    """

    is_finished: bool
    was_cancelled: bool
    scanned_ms: int
    since_ms: int
    failed_count: int
    failed_keys: Sequence[str]
    is_index_the_same: bool


def explain_absence(
    earlier: EarlierImport,
    version: ListedVersion,
    *,
    was_listed: bool | None,
    is_on_write_quorum: Callable[[ListedVersion], bool],
) -> Absence:
    """Return why a version has neither an entry nor a tombstone here.

    Args:
        was_listed: Whether the earlier import's catalog has the version; None if that catalog is
            lost.
        is_on_write_quorum: Reads the drives to tell whether the version may be on as many drives
            as MinIO needs for a write. If it is on fewer, release 0.5.0 could mistake it for
            deleted and leave it out.
    """
    is_catalog_lost = was_listed is None
    was_missed_by_scan = was_listed is False
    if was_missed_by_scan or version.key in earlier.failed_keys:
        return Absence.NEVER_ARRIVED
    # Whether the import was to copy this version, and did not skip it because of its date.
    was_due = not earlier.since_ms or version.modified_ms > earlier.since_ms
    if was_due and not earlier.is_finished:
        # While an import is open, a client's delete leaves a tombstone that does not expire. So
        # the lack of a tombstone rules a delete out, unless the import was cancelled.
        return Absence.UNKNOWN if earlier.was_cancelled else Absence.NEVER_ARRIVED
    # The version's key is not among `failed_keys`. That proves a successful copy only if the list
    # names all failures.
    are_all_failures_named = earlier.failed_count <= len(earlier.failed_keys)
    was_surely_copied = was_due and was_listed and are_all_failures_named
    if was_surely_copied and earlier.is_index_the_same:
        return Absence.DELETED_HERE
    # Nothing proves a delete. But the scan may have missed the version, because it was written
    # later or is on too few drives.
    is_written_after_scan = is_catalog_lost and version.modified_ms > earlier.scanned_ms
    if is_written_after_scan or not is_on_write_quorum(version):
        return Absence.NEVER_ARRIVED
    return Absence.UNKNOWN
