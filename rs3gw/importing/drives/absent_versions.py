"""Explains why a version on MinIO's drives has neither a copy nor a tombstone in this region.

When a node takes over the drives of a stopped MinIO, it copies each object version while clients
already use the buckets. An absent version has either never arrived, and must be fetched, or a
client has deleted it here and its tombstone has expired, so it must not come back.

A `TakenVersion` record of the version settles the question. Release 0.5.0 kept no such records, so
for its imports this module gathers the evidence that `explain_absence` weighs.

A tombstone is the record that a version was deleted.
"""

from functools import cached_property

from replication.models import TakenBucket, TakenState, TakenVersion
from rs3gw.importing.core.import_plan import ListedVersion
from rs3gw.importing.drives import minio_catalog, open_drives
from rs3gw.importing.drives.core.earlier_imports import (
    Absence,
    EarlierImport,
    explain_absence,
)

# The reason that follows from a record's state. Any other state means that the copy had arrived, so
# a client must have deleted it.
_BY_STATE: dict[str, Absence] = {
    TakenState.MISSING: Absence.NEVER_ARRIVED,
    TakenState.UNEXPLAINED: Absence.UNKNOWN,
}


class AbsentVersions:
    """Explains why versions in one of MinIO's buckets have no copy in this region."""

    def __init__(self, bucket: str) -> None:
        self._bucket = bucket

    def explain(self, version: ListedVersion, record: TakenVersion | None) -> Absence:
        """Return why a version is absent, given its record from `taken_versions.record_of`."""
        if record is not None:
            return _BY_STATE.get(record.state, Absence.DELETED_HERE)
        if not version.version_id or (earlier := self.earlier_import) is None:
            return Absence.NEVER_ARRIVED
        return explain_absence(
            earlier,
            version,
            was_listed=minio_catalog.was_listed_earlier(self._bucket, version, earlier.scanned_ms),
            is_on_write_quorum=self._is_on_write_quorum,
        )

    @cached_property
    def earlier_import(self) -> EarlierImport | None:
        """The import that copied versions of this bucket without keeping records, or None."""
        taken = TakenBucket.objects.filter(name=self._bucket).first()
        return EarlierImport(**taken.earlier_import) if taken and taken.earlier_import else None

    def _is_on_write_quorum(self, version: ListedVersion) -> bool:
        """Read the drives, and return whether a write quorum of them may have a version.

        A write quorum is the number of drives that MinIO needs to acknowledge a write.
        """
        try:
            found = open_drives.volume().versions(self._bucket, version.key)[version.version_id]
        except (KeyError, ValueError):
            # The version is unreadable, which is no evidence that the earlier import missed it.
            return True
        missing_drives = found.drives.count("")
        return found.held.is_on_write_quorum(len(found.drives), missing_drives)
