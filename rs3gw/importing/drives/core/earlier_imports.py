"""Decides whether an absent version was missed by an import, or deleted by a client since.

An import copies the objects from the drives of a stopped MinIO into this cluster ("here"). Release
0.5.0 did that without recording which versions had arrived. So a version may be on MinIO's drives,
but have neither an *entry* (a row in the database of objects) nor a *tombstone* (the record of a
delete) here. Either the import missed the version, or a client has deleted it and the tombstone has
expired. `absent_versions` gathers the evidence, and calls `explain_absence` to tell which.

Both mistakes do harm: copying a deleted version again undoes a client's delete, and removing
MinIO's files of a missed version loses data. So the answer is `UNKNOWN` unless the evidence
decides. The main evidence is the import's *catalog*, the list of the versions that it found when it
scanned the drives.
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
    """The facts that remain of an import from MinIO's drives that has no record per version.

    Attributes:
        is_finished: Whether the import has run to its end. While an import is under way, the
            tombstones of its bucket do not expire.
        was_cancelled: Whether the import was cancelled. Its bucket's tombstones could then expire
            although the import was not finished.
        scanned_ms: When the import scanned the drives, in Unix milliseconds.
        since_ms: The import skipped the versions modified up to this time (in Unix milliseconds),
            because a previous import should have copied them. With 0, no version was skipped.
        failed_count: How many object keys the import could not copy.
        failed_keys: Those keys, or only the first of them if there were many.
        is_index_the_same: Whether the node still has the index (the database of objects) that the
            import wrote to. False if the import did keep records and the node has lost them. An
            absent version may then have been lost too, so its absence does not prove a delete.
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
        is_on_write_quorum: Reads the drives, and returns False if the version is certainly on fewer
            drives than MinIO needs for a write. Release 0.5.0 could mistake such a version for
            deleted, and leave it out.
    """
    is_catalog_lost = was_listed is None
    was_missed_by_scan = was_listed is False
    if was_missed_by_scan or version.key in earlier.failed_keys:
        return Absence.NEVER_ARRIVED
    # Whether the import was to copy this version, and did not skip it because of its date.
    was_due = not earlier.since_ms or version.modified_ms > earlier.since_ms
    if was_due and not earlier.is_finished:
        # During an import, a client's delete leaves a tombstone that does not expire. So the
        # lack of a tombstone rules a delete out, unless the import was cancelled.
        return Absence.UNKNOWN if earlier.was_cancelled else Absence.NEVER_ARRIVED
    # The version's key is not among `failed_keys`. That proves a successful copy only if the list
    # names all failures.
    are_all_failures_named = earlier.failed_count <= len(earlier.failed_keys)
    was_surely_copied = was_due and was_listed and are_all_failures_named
    if was_surely_copied and earlier.is_index_the_same:
        return Absence.DELETED_HERE
    # Nothing proves a delete. The version still counts as missed if it is on too few drives, or is
    # newer than the scan. The dates are compared only without a catalog, since `was_listed` has
    # otherwise told whether the scan saw the version.
    is_written_after_scan = is_catalog_lost and version.modified_ms > earlier.scanned_ms
    if is_written_after_scan or not is_on_write_quorum(version):
        return Absence.NEVER_ARRIVED
    return Absence.UNKNOWN
