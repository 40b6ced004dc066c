"""Explains why a version on MinIO's drives has neither a copy nor a tombstone in this region.

When a node takes over the drives of a stopped MinIO, it copies each object version while clients
already use the buckets. An absent version has either never arrived, and must be fetched, or a
client has deleted it here and its tombstone has expired, so it must not come back.

A `TakenVersion` record of the version settles the question. Release 0.5.0 kept no such records, so
for its imports this module gathers the evidence that `explain_absence` weighs.

A *tombstone* is the note that a version was deleted, which is kept only for a while. The *region*,
or "here", is the cluster of nodes that takes over. The *earlier import* is one that 0.5.0 made.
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
_ABSENCE_BY_STATE: dict[str, Absence] = {
    TakenState.MISSING: Absence.NEVER_ARRIVED,
    TakenState.UNEXPLAINED: Absence.UNKNOWN,
}


class AbsentVersions:
    """Explains why versions in one of MinIO's buckets have no copy in this region."""

    def __init__(self, bucket: str) -> None:
        self._bucket = bucket

    def explain(self, version: ListedVersion, record: TakenVersion | None) -> Absence:
        """Return why a version is absent.

        Args:
            record: The takeover's record of the version, or None if it has none.
        """
        if record is not None:
            return _ABSENCE_BY_STATE.get(record.state, Absence.DELETED_HERE)
        # The id is "" if only the newest versions were listed. The evidence needs an id.
        if not version.version_id:
            return Absence.NEVER_ARRIVED
        earlier = self.earlier_import
        if earlier is None:
            # Every import of this bucket has kept records, so a copy would have left one.
            return Absence.NEVER_ARRIVED
        # Whether the version is in the listing of the drives that the earlier import made at the
        # time `scanned_ms`; None if that listing is lost.
        was_listed = minio_catalog.was_listed_earlier(self._bucket, version, earlier.scanned_ms)
        return explain_absence(
            earlier,
            version,
            was_listed=was_listed,
            is_on_write_quorum=self._is_on_write_quorum,
        )

    @cached_property
    def earlier_import(self) -> EarlierImport | None:
        """The import that copied versions of this bucket without keeping records, or None."""
        bucket_record = TakenBucket.objects.filter(name=self._bucket).first()
        stored_fields = bucket_record.earlier_import if bucket_record else None
        return EarlierImport(**stored_fields) if stored_fields else None

    def _is_on_write_quorum(self, version: ListedVersion) -> bool:
        """Read the drives, and return whether a write quorum of them may have a version.

        A write quorum is the number of drives that MinIO needs to acknowledge a write. A version
        on fewer drives is one that the earlier import may have missed. A drive that is missing now
        is assumed to have the version.
        """
        try:
            versions_by_id = open_drives.volume().versions(self._bucket, version.key)
            found = versions_by_id[version.version_id]
        except KeyError, ValueError:
            # The version is unreadable, which is no evidence that the earlier import missed it.
            return True
        # `drives` has the path of each drive over which MinIO spreads this key, or "" for a missing
        # drive. `held` has the version's metadata from each drive that has the version.
        return found.held.is_on_write_quorum(
            drives=len(found.drives), missing=found.drives.count("")
        )
