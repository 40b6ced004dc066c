"""Decides whether an object version from MinIO was never copied, or was copied and then deleted.

In a *takeover*, a node copies the object versions from the drives of a stopped MinIO into its
region (its cluster, or "here"), while clients already use the buckets. A client's delete leaves a
*tombstone*, a note of the delete that is kept only for a while. A version is *absent* if it is on
MinIO's drives, but has neither a copy nor a tombstone here. Either it has never arrived and must be
fetched, or a client has deleted it and it must not come back. The copy job (`drive_source`) and the
audit of the copies (`copy_audit`) ask this module which of the two is true.

Normally the takeover's record of the version, a `TakenVersion` row, settles the question. But
release 0.5.0 kept no such records. For a bucket with such an *earlier import*, this module gathers
other evidence, and `explain_absence` draws the conclusion.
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

# Why a version is absent, by the state of its `TakenVersion`. `MISSING` means that copying failed,
# and `UNEXPLAINED` that an earlier look found no answer. Any other state means that the copy had
# arrived, so a client must have deleted it.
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
        # The id is "" if only the newest version of each key was listed. The evidence below cannot
        # be looked up without an id.
        if not version.version_id:
            return Absence.NEVER_ARRIVED
        earlier = self.earlier_import
        if earlier is None:
            # Every import of this bucket has kept records, so a copy would have left one.
            return Absence.NEVER_ARRIVED
        # The earlier import listed the drives at the time `scanned_ms`. `was_listed` says whether
        # that listing has the version, and is None if the listing is lost.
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
        """Read MinIO's drives, and return whether the version may be on a write quorum of them.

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
