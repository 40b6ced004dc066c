"""Verifies the object versions that were copied from MinIO's drives, and records the results.

In a takeover, rs3gw copies the object versions from the drives of a stopped MinIO into this cluster
("here"), while clients already use the buckets. MinIO's files of a version may be removed only when
they are no longer needed. `CopyAudit.check` finds that out. The import calls it after each batch of
keys, and the module `recheck` calls it later for all keys.

A scan of the drives has listed MinIO's versions (`ListedVersion`) in a file, the *catalog*. For
each such version, `check` looks up the `Entry` with the same key and version id here. It then saves
one of these states in a `TakenVersion` row, the version's *record*:

    What is found here                                State         MinIO's files are
    a copy with the right bytes                       VERIFIED      not needed
    a wrong copy, which is then fetched again         REPAIRED      not needed
    a client has overwritten or deleted the version   REPLACED      not needed
    a wrong copy that cannot be repaired              WRONG         needed
    a copy that nothing proves right or wrong         UNVERIFIED    needed
    nothing, because the version never arrived        MISSING       needed
    nothing, for an unknown reason                    UNEXPLAINED   needed, until an admin decides

The first three are the `SETTLED_STATES`. A later audit skips the versions in these states.
"""

from collections import defaultdict
from collections.abc import Container, Iterator, Mapping, Sequence
from dataclasses import dataclass

from replication.models import TakenState, TakenVersion
from replication.models.takeover import SETTLED_STATES
from replication.regions.s3_endpoints.parallel_transfers import ParallelTransfers
from rs3gw.common import clock
from rs3gw.importing.core.import_plan import ListedVersion, key_problem
from rs3gw.importing.core.version_comparison import (
    entries_by_version_id,
    has_newer_unversioned,
    is_imported,
    is_missing,
)
from rs3gw.importing.drives import stored_copies, taken_versions
from rs3gw.importing.drives.absent_versions import AbsentVersions
from rs3gw.importing.drives.core.earlier_imports import Absence, EarlierImport
from rs3gw.importing.drives.stored_copies import StoredCopy
from rs3gw.importing.objects.fetched_objects import Transfer
from rs3gw.storage import rows
from rs3gw.storage.core.objects import MODIFIED_MS, NULL_VERSION, UNVERIFIED, Entry
from rs3gw.storage.models import Bucket

# The entries of one key here, by version id. An entry is an object version, an S3 delete marker, or
# a tombstone, which notes that the version with that id was deleted.
Versions = Mapping[str, Entry]
# The state to record for a version that has no entry here, by the reason for its absence.
_STATE_OF_ABSENT = {
    Absence.NEVER_ARRIVED: TakenState.MISSING,
    Absence.DELETED_HERE: TakenState.REPLACED,
    Absence.UNKNOWN: TakenState.UNEXPLAINED,
}


def versions_here(bucket: Bucket | None, keys: Sequence[str]) -> dict[str, Versions]:
    """Return the versions and tombstones that are stored here, by key and then by version id.

    `bucket` is None for a bucket that was deleted. Each key then has no versions.
    """
    entries = defaultdict(list)
    # `key_problem` says why a key cannot be stored here; such a key has no entries.
    storable = [key for key in keys if not key_problem(key)]
    if bucket is not None:
        for entry in rows.read_entries_of_keys(bucket.pk, storable):
            entries[entry.key].append(entry)
    return {key: entries_by_version_id(entries[key]) for key in keys}


def as_listed(entry: Entry) -> ListedVersion:
    """Convert a version that is stored here to the form in which the catalog lists versions."""
    return ListedVersion(
        key=entry.key,
        tag=entry.etag,
        size_bytes=entry.size_bytes,
        version_id=entry.version_id,
        modified_ms=clock.to_ms(entry.last_modified),
    )


@dataclass(frozen=True, slots=True)
class CopyAudit:
    """Audits the copies of the versions in one of MinIO's buckets.

    Attributes:
        name: The name of MinIO's bucket.
        bucket: The bucket here, or None if a client has deleted it.
        transfer: Fetches a version from MinIO's drives when a copy must be repaired.
        threads: Runs the reads of several keys in parallel.
    """

    name: str
    bucket: Bucket | None
    transfer: Transfer
    threads: ParallelTransfers

    def check(
        self,
        keys: Mapping[str, Sequence[ListedVersion]],
        fetched: Container[ListedVersion] = (),
    ) -> list[TakenVersion]:
        """Check and repair the unsettled versions of these keys; save and return their new records.

        A version without a copy is not fetched here. It only gets its record.

        Args:
            keys: Maps each key to its versions in the catalog. The list is empty if the catalog
                lacks the key.
            fetched: The versions that were just copied. The import has already compared their bytes
                with what MinIO recorded, so they are not read again.

        Raises:
            Rs3gwError: A repaired copy cannot be stored now, or its transfer was interrupted.
        """
        records = taken_versions.of_keys(self.name, list(keys))
        absent_versions = AbsentVersions(self.name)
        # First decide the states that follow from metadata alone. Collect the other copies, whose
        # bytes must be read, by key.
        new_records = []
        copies_to_read = defaultdict(list)
        for version, entry in _versions_with_entries(keys, versions_here(self.bucket, list(keys))):
            record = taken_versions.record_of(records, version)
            if record is not None and record.state in SETTLED_STATES:
                continue
            if entry is None:
                # Either the version never arrived, or a client has deleted it here.
                state = _STATE_OF_ABSENT[absent_versions.explain(version, record)]
            elif state_by_metadata := _state_from_metadata(version, entry):
                state = state_by_metadata
            elif version in fetched:
                state = _state_of_fetched(version, entry, absent_versions.earlier_import)
            else:
                copies_to_read[version.key].append((version, entry))
                continue
            # If a client has deleted the whole bucket, record only `REPLACED`, so that the bucket's
            # versions are not reported as missing.
            if self.bucket is not None or state is TakenState.REPLACED:
                new_records.append(taken_versions.new_record(self.name, version, state))
        # Then read the other copies. One thread takes a whole key, because a repair also rewrites
        # the key's newer versions to keep their order.
        copies_per_key = list(copies_to_read.values())
        for records_of_key in self.threads.run(self._audit_key, copies_per_key, size_of=_size_of):
            new_records += records_of_key
        taken_versions.save(new_records)
        return new_records

    def _audit_key(self, copies: Sequence[tuple[ListedVersion, Entry]]) -> list[TakenVersion]:
        """Read, verify and if necessary repair the copies of one key; return their new records."""
        # A deleted bucket has no entries, and so no copies to read.
        assert self.bucket is not None
        new_records = []
        for version, entry in copies:
            # `originals` says where the right bytes are on MinIO's drives.
            copy = StoredCopy(self.bucket, entry, originals=[(self.name, version)])
            # The state is `VERIFIED`, `REPAIRED`, `WRONG` or `UNVERIFIED`.
            state = stored_copies.check_and_repair(copy, self.transfer)
            new_records.append(taken_versions.new_record(self.name, version, state))
        return new_records


def _versions_with_entries(
    keys: Mapping[str, Sequence[ListedVersion]], here: Mapping[str, Versions]
) -> Iterator[tuple[ListedVersion, Entry | None]]:
    """Yield each of MinIO's versions with the entry that has the same id here, or with None.

    Besides the versions in the catalog, this yields the imported versions that the catalog no
    longer lists.
    """
    for key, listed in keys.items():
        for version in [*listed, *_unlisted_copies(listed, here[key])]:
            yield version, here[key].get(version.version_id)


def _unlisted_copies(listed: Sequence[ListedVersion], here: Versions) -> Iterator[ListedVersion]:
    """Yield the imported versions of a key that are stored here but not in the catalog.

    Such versions still need an audit. Once MinIO's files are gone, the catalog lists none at all.
    """
    listed_ids = {version.version_id for version in listed}
    for version_id, entry in here.items():
        # `imported` holds the version's id and ETag at the import's source. It has `MODIFIED_MS` if
        # the copy shows the source's date. A copy from the takeover keeps both the id and the date.
        at_source = entry.headers.imported
        has_kept_id_and_date = at_source.get("version") == version_id and MODIFIED_MS in at_source
        if has_kept_id_and_date and version_id not in listed_ids and not entry.is_delete_marker:
            yield as_listed(entry)


def _state_from_metadata(version: ListedVersion, entry: Entry) -> TakenState | None:
    """Return the state of one of MinIO's versions if the metadata of its entry here decides it.

    The result is None if the entry is a copy of the version, whose bytes must be compared.

    Without versioning, all writes of a key have the same version id, `null`. The entry may then
    hold another write than `version`. For example, MinIO may have run again after the import, and
    overwritten the key.
    """
    if not is_imported(entry):
        # A client has overwritten or deleted the version here. But if MinIO's `null` version is the
        # later write, its files are still needed: an import never overwrites a client's entry.
        is_minio_version_later = has_newer_unversioned([version], [entry])
        return TakenState.MISSING if is_minio_version_later else TakenState.REPLACED
    if is_missing(version, {version.version_id: entry}):
        # The entry is no copy of this version. It is a tombstone that an import wrote, or the copy
        # of a `null` version that MinIO has overwritten since.
        return TakenState.MISSING
    if version.is_delete and entry.is_delete_marker:
        # Both sides are delete markers, which have no bytes to compare.
        return TakenState.VERIFIED
    # The entry is now a copy of this version, or of a later `null` version, which replaces it. The
    # ETags at the source tell which. `version.mark` is what an import stores in `headers.imported`.
    has_other_etag = entry.headers.imported["etag"] != version.mark["etag"]
    return TakenState.REPLACED if has_other_etag and version.version_id == NULL_VERSION else None


def _state_of_fetched(
    version: ListedVersion, entry: Entry, unrecorded_import: EarlierImport | None
) -> TakenState:
    """Return the state of a version that was just copied.

    The state is normally `VERIFIED`. It is `REPAIRED` if an import without records should have
    copied this version: that import finished, and the version existed at the time of its scan.

    Args:
        unrecorded_import: The bucket's import without records, or None. Release 0.5.0 kept no
            records, and a node can also lose them.
    """
    if UNVERIFIED in entry.headers.imported:
        # MinIO had recorded nothing that could verify the bytes.
        return TakenState.UNVERIFIED
    if (
        unrecorded_import
        and unrecorded_import.is_finished
        and version.modified_ms <= unrecorded_import.scanned_ms
    ):
        return TakenState.REPAIRED
    return TakenState.VERIFIED


def _size_of(copies: Sequence[tuple[ListedVersion, Entry]]) -> int:
    """Return the total size in bytes of one key's copies."""
    return sum(version.size_bytes for version, _ in copies)
