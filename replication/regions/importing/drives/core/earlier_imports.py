"""Decides why a version on MinIO's drives is not here, after an import that kept no records.

Either the import missed the version, or a client has deleted it and its tombstone is gone. Fetching
a deleted version undoes a client's delete, and removing the files of a missed one loses it. So the
answer is "unknown" unless the evidence decides.
"""

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from enum import Enum, auto

from replication.regions.importing.core.import_plan import ListedVersion


class Absence(Enum):
    NEVER_ARRIVED = auto()
    DELETED_HERE = auto()
    UNKNOWN = auto()


@dataclass(frozen=True, slots=True, kw_only=True)
class EarlierImport:
    """The facts that remain of an import from MinIO's drives that kept no record per version.

    Attributes:
        is_finished: Whether it has ended. Until then, its bucket kept all tombstones.
        scanned_ms: When the drives were listed for it.
        since_ms: It skipped the versions up to this date, which a former import was to have copied.
        failed_count: How many keys it could not copy; `failed_keys` has the first of them.
        is_index_the_same: False if the node has lost its records, and perhaps objects with them, as
            in a restore without the index. Then the catalog of that import proves no delete.
    """

    is_finished: bool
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
        was_listed: Whether the catalog of that import has the version; None if that is lost.
        is_on_write_quorum: Reads the drives. 0.5.0 took only a version on fewer drives for deleted.
    """
    if was_listed is False or version.key in earlier.failed_keys:
        return Absence.NEVER_ARRIVED
    was_not_skipped = not earlier.since_ms or version.modified_ms > earlier.since_ms
    if was_not_skipped and not earlier.is_finished:
        return Absence.NEVER_ARRIVED
    has_arrived = was_listed and earlier.failed_count <= len(earlier.failed_keys)
    if was_not_skipped and has_arrived and earlier.is_index_the_same:
        return Absence.DELETED_HERE
    is_written_later = not was_listed and version.modified_ms > earlier.scanned_ms
    if is_written_later or not is_on_write_quorum(version):
        return Absence.NEVER_ARRIVED
    return Absence.UNKNOWN
