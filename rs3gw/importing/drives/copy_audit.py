"""Verifies the copies of the object versions from MinIO's drives, and records the results.

A "takeover" copies the object versions on the drives of a stopped MinIO into this region (the
cluster, also called "here"). MinIO's files of a version may be removed only when they are no longer
needed. So this audit compares each of MinIO's versions with what is stored here, repairs a wrong
copy, and saves the outcome as a `TakenState` in a `TakenVersion` row, the version's "record".

The import calls `CopyAudit.check` after it has copied a batch of keys, and the module `recheck`
calls it later for all keys. `check` pairs each of MinIO's versions (a `ListedVersion` from the
"catalog", the result of scanning the drives) with the `Entry` that has the same version ID here.
The state then depends on that entry:

- There is no entry: `MISSING` if the version never arrived, `REPLACED` if a client has deleted it,
  and `UNEXPLAINED` if it is unknown which of the two happened. An admin decides that last case.
- A client has written the entry, by overwriting or deleting the version: normally `REPLACED`.
- The entry is an imported copy, so its bytes decide: `VERIFIED` if they are right, `REPAIRED` if
  they were wrong and have been fetched again, `WRONG` if the repair failed, and `UNVERIFIED` if
  nothing proves them right or wrong.

`VERIFIED`, `REPAIRED` and `REPLACED` are the "settled" states, in which MinIO's files are no longer
needed. The audit skips settled versions, and checks all others again.

An entry is an object version, an S3 delete marker, or a "tombstone", which records that the version
with that ID was deleted. If an import wrote the entry, the dictionary `entry.headers.imported` has
the ID ("version"), ETag ("etag") and date (`MODIFIED_MS`) that the version had at MinIO.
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

# Maps each version id of one key to the entry or tombstone that is in force for it in this region.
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
        bucket: The bucket in this region, or None if a client has deleted it.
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
        # This tells why a version has no entry here, and whether release 0.5.0 imported the bucket.
        import_history = AbsentVersions(self.name)
        # First decide the states that follow from metadata alone. Collect the other copies, whose
        # bytes must be read, by key.
        new_records = []
        copies_to_read = defaultdict(list)
        for version, entry in _versions_with_entries(keys, versions_here(self.bucket, list(keys))):
            record = taken_versions.record_of(records, version)
            if record is not None and record.state in SETTLED_STATES:
                continue
            if entry is None:
                state = _STATE_OF_ABSENT[import_history.explain(version, record)]
            elif state_by_metadata := _state_without_reading(version, entry):
                state = state_by_metadata
            elif version in fetched:
                state = _state_of_fetched(version, entry, import_history.earlier_import)
            else:
                copies_to_read[version.key].append((version, entry))
                continue
            # Every state is recorded, unless a client has deleted the whole bucket. Then only
            # `REPLACED` is recorded, so that the bucket's versions are not reported as missing.
            if self.bucket is not None or state is TakenState.REPLACED:
                new_records.append(taken_versions.new_record(self.name, version, state))
        # Then read the other copies. A repair writes all newer versions of its key again, so one
        # thread takes a whole key.
        copies_per_key = list(copies_to_read.values())
        for records_of_key in self.threads.run(self._read_copies, copies_per_key, size_of=_size_of):
            new_records += records_of_key
        taken_versions.save(new_records)
        return new_records

    def _read_copies(self, copies: Sequence[tuple[ListedVersion, Entry]]) -> list[TakenVersion]:
        """Read, verify and if necessary repair the copies of one key; return their new records."""
        # A deleted bucket has no entries, and so no copies to read.
        assert self.bucket is not None
        new_records = []
        for version, entry in copies:
            copy = StoredCopy(self.bucket, entry, originals=[(self.name, version)])
            # `originals` names the versions on MinIO's drives that have the right bytes. The
            # state is `VERIFIED`, `REPAIRED`, `WRONG` or `UNVERIFIED`.
            state = stored_copies.check_and_repair(copy, self.transfer)
            new_records.append(taken_versions.new_record(self.name, version, state))
        return new_records


def _versions_with_entries(
    keys: Mapping[str, Sequence[ListedVersion]], here: Mapping[str, Versions]
) -> Iterator[tuple[ListedVersion, Entry | None]]:
    """Yield each of MinIO's versions with the entry or tombstone that has its id here, or None.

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
        # The takeover's copies keep MinIO's version id and date. An entry that does not is no such
        # copy, and is not audited.
        at_minio = entry.headers.imported
        has_minio_id_and_date = at_minio.get("version") == version_id and MODIFIED_MS in at_minio
        if has_minio_id_and_date and version_id not in listed_ids and not entry.is_delete_marker:
            yield as_listed(entry)


def _state_without_reading(version: ListedVersion, entry: Entry) -> TakenState | None:
    """Return the state of one of MinIO's versions if the metadata of its entry here decides it.

    The result is None if the entry is a copy of the version, whose bytes must be compared.
    """
    if not is_imported(entry):
        # A client has written this entry, which normally replaces MinIO's version. But in a bucket
        # without versioning both have the id `null`, and MinIO's version may be the later write. An
        # import never overwrites a client's entry, so that version stays `MISSING`, and MinIO's
        # files of it still count as needed.
        is_minio_version_later = has_newer_unversioned([version], [entry])
        return TakenState.MISSING if is_minio_version_later else TakenState.REPLACED
    if is_missing(version, {version.version_id: entry}):
        # The version must still be fetched. The entry is only a tombstone that an import wrote, or
        # a copy of an earlier write with the id `null`.
        return TakenState.MISSING
    if version.is_delete and entry.is_delete_marker:
        # Both sides are delete markers, which have no bytes to compare.
        return TakenState.VERIFIED
    # Only a version with the id `null` can be overwritten. A copy of an earlier write was handled
    # above, so another ETag means that the entry is a copy of a later write than the drives show.
    # `version.mark["etag"]` is the ETag that an import of this version would have recorded.
    has_other_etag = entry.headers.imported["etag"] != version.mark["etag"]
    return TakenState.REPLACED if has_other_etag and version.version_id == NULL_VERSION else None


def _state_of_fetched(
    version: ListedVersion, entry: Entry, import_by_0_5_0: EarlierImport | None
) -> TakenState:
    """Return the state of a version that was just copied.

    The state is normally `VERIFIED`. It is `REPAIRED` if the copy fills a gap that an import by
    release 0.5.0 left: that import finished, and the version existed when it scanned the drives.

    Args:
        import_by_0_5_0: The bucket's import by release 0.5.0, or None if there was no such import.
    """
    if UNVERIFIED in entry.headers.imported:
        # MinIO had recorded nothing that could verify the bytes.
        return TakenState.UNVERIFIED
    if (
        import_by_0_5_0
        and import_by_0_5_0.is_finished
        and version.modified_ms <= import_by_0_5_0.scanned_ms
    ):
        return TakenState.REPAIRED
    return TakenState.VERIFIED


def _size_of(copies: Sequence[tuple[ListedVersion, Entry]]) -> int:
    """Return the total size in bytes of one key's copies."""
    return sum(version.size_bytes for version, _ in copies)
