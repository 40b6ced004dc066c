"""Deletes MinIO's files of a batch of objects, once their copies in this cluster are verified.

In a takeover, a node has copied the objects on the drives of a stopped MinIO (the originals) into
this cluster. The job in `file_removal` then frees the drives, one batch of object keys at a time:

1. `KeyRemoval(...)` chooses the keys that can go, and finds their files on each drive.
2. `verify_copies` verifies the copies of those keys once more.
3. `remove` deletes MinIO's files.

The takeover keeps a record (`TakenVersion`) with the state of each version's copy. A version is
*settled*, and no longer needs its original, in these states:

- `VERIFIED` or `REPAIRED`: The copy is proven to have the right bytes.
- `REPLACED`: A client has deleted or overwritten the copy.

In any other state the original stays, for example if the copy's bytes are `WRONG` or `UNVERIFIED`.
On a drive, all versions of a key share one folder and one metadata file, `xl.meta`. So a key is
removed as a whole, and only if all its versions are settled.
"""

from collections.abc import Sequence
from dataclasses import dataclass, field
from functools import partial

from replication.models import QuarantinedVersion, TakenState, TakenVersion
from replication.models.takeover import SETTLED_STATES
from rs3gw.importing.core import xl_meta
from rs3gw.importing.core.import_plan import ListedVersion
from rs3gw.importing.core.version_comparison import is_imported
from rs3gw.importing.drives import (
    copy_audit,
    drive_reads,
    open_drives,
    scan,
    stored_copies,
    taken_versions,
)
from rs3gw.importing.drives.stored_copies import StoredCopy
from rs3gw.importing.takeover import file_deletion
from rs3gw.importing.takeover.core.removable_files import removable_files
from rs3gw.importing.takeover.job_threads import JobThreads
from rs3gw.storage.core.objects import WRONG_BYTES
from rs3gw.storage.models import Bucket

# The maximum number of files to delete in one call on a drive. Each call must end within the disk
# timeout, which may be too short for all files of an object with 10,000 parts.
FILES_PER_CALL = 100
# The versions of one key on MinIO's drives; never empty. A version's `tag` is its entity tag.
Key = Sequence[ListedVersion]


@dataclass(slots=True)
class Result:
    """The outcome of removing MinIO's files for a batch of keys.

    Attributes:
        versions: The versions of each key for which files were deleted and no deletion failed.
        failed_keys: The number of keys with a file that could not be deleted.
    """

    versions: list[ListedVersion] = field(default_factory=list)
    freed_bytes: int = 0
    failed_keys: int = 0


class KeyRemoval:
    """Verifies the copies of some keys of MinIO's bucket `name`, and deletes MinIO's files.

    The constructor reads the database and the drives to choose the files, but deletes nothing.
    `bucket` is the bucket in this cluster, or None if a client has deleted that bucket.
    """

    def __init__(self, name: str, bucket: Bucket | None, keys: Sequence[Key]) -> None:
        key_names = [_key_name(versions) for versions in keys]
        self._bucket_name, self._bucket = name, bucket
        # The volume is the set of MinIO's drives. It is "whole" if none is missing or healing.
        self._volume = open_drives.volume()
        # The takeover's records, by key and version id.
        self._records = taken_versions.of_keys(name, key_names)
        # The versions in this cluster's database ("entries"), by key and then by version id. Every
        # key of the batch is present, even if it has no entries.
        self._entries_by_key = copy_audit.versions_here(bucket, key_names)
        self._settled_version_lists = self._select_settled(keys)
        self._paths_by_key = self._find_removable_paths()

    def _select_settled(self, keys: Sequence[Key]) -> list[Key]:
        """Return the version lists of the keys that are settled and whose originals can go."""
        etags = {version.tag for versions in keys for version in versions}
        # A client may have made an S3 copy (CopyObject) of an imported object whose bytes were
        # wrong. The client's copy has the same entity tag, and can be repaired only from MinIO's
        # files. So an original stays while any `WRONG` record has its entity tag.
        wrong_records = taken_versions.in_state(TakenState.WRONG).filter(etag__in=etags)
        needed_etags = set(wrong_records.values_list("etag", flat=True))
        # A quarantined version is set aside until a person decides about it. It looks deleted,
        # although no client has deleted it, so its original must stay.
        quarantined = QuarantinedVersion.objects.filter(
            bucket=self._bucket_name, key__in=self._entries_by_key
        )
        quarantined_keys = set(quarantined.values_list("key", flat=True))
        return [
            versions
            for versions in keys
            if _key_name(versions) not in quarantined_keys
            and all(
                self._update_and_check_settled(version) and version.tag not in needed_etags
                for version in versions
            )
        ]

    def _update_and_check_settled(self, version: ListedVersion) -> bool:
        """Bring a version's record up to date, and return whether the version is settled.

        A `WRONG` or `UNVERIFIED` record becomes `REPLACED` if a client has since deleted or
        overwritten the copy. That change is saved only if `remove` marks the record as removed.
        """
        record = taken_versions.record_of(self._records, version)
        if record is None:
            return False
        entry = self._entries_by_key[version.key].get(version.version_id)
        # An entry that a client wrote replaces the copy, unless that entry has wrong bytes too.
        # `headers.imported` holds the marks that the import puts on an entry.
        is_copy_still_stored = entry is not None and (
            is_imported(entry) or WRONG_BYTES in entry.headers.imported
        )
        if not is_copy_still_stored and record.state in (TakenState.WRONG, TakenState.UNVERIFIED):
            record.state = TakenState.REPLACED
        return record.state in SETTLED_STATES

    def _find_removable_paths(self) -> dict[str, dict[str, list[str]]]:
        """Return the paths of the files to delete, by key and then by drive.

        A drive is left out, and keeps its files of the key, if its `xl.meta` is missing, cannot be
        read, or lists a version that may still be needed. So a key may have no paths at all.
        """
        drives, is_whole = tuple(self._volume.drives), self._volume.is_whole
        folders = [
            f"{self._bucket_name}/{xl_meta.folder_of(_key_name(versions))}"
            for versions in self._settled_version_lists
        ]
        # For each key's folder, read the `xl.meta` on each drive.
        metas_per_folder = scan.read_folders([(drives, folder) for folder in folders])
        paths_by_key: dict[str, dict[str, list[str]]] = {}
        for versions, folder, metas in zip(
            self._settled_version_lists, folders, metas_per_folder, strict=True
        ):
            paths_by_drive = {}
            for drive, meta in zip(drives, metas, strict=True):
                # `meta.records` lists the drive's versions; None if the drive is missing or hangs.
                # A drive may still list a version that was deleted or overwritten at MinIO. Only a
                # comparison of all drives proves such a version obsolete, hence `is_whole`.
                files = removable_files(meta.records or (), versions, are_drives_whole=is_whole)
                if files:
                    paths_by_drive[drive] = [f"{folder}/{file}" for file in files]
            paths_by_key[_key_name(versions)] = paths_by_drive
        return paths_by_key

    def verify_copies(self, threads: JobThreads) -> bool:
        """Verify the copies again before their originals are deleted; return whether all pass.

        The record of a copy that fails becomes `UNVERIFIED`, so that MinIO's files of its key are
        kept. A version is skipped if it is a delete marker, if its key has no files to delete, or
        if a client has deleted or overwritten its copy.
        """
        versions_to_verify, copies = [], []
        for versions in self._settled_version_lists:
            for version in versions:
                if not self._bucket or not self._paths_by_key[version.key] or version.is_delete:
                    continue
                entry = self._entries_by_key[version.key].get(version.version_id)
                if entry and is_imported(entry):
                    versions_to_verify.append(version)
                    bucket_and_version = (self._bucket_name, version)
                    copies.append(StoredCopy(self._bucket, entry, originals=[bucket_and_version]))
        # Through `transfer`, the job can interrupt the reads. `parallel.run` calls `verify` for
        # each copy in a thread, and returns the results in the order of `copies`. Its last argument
        # gives the size of a copy.
        verify = partial(stored_copies.is_verified, transfer=threads.transfer)
        results = threads.parallel.run(verify, copies, lambda copy: copy.entry.size_bytes)
        failed_records = [
            self._record_of(version)
            for version, is_right in zip(versions_to_verify, results, strict=True)
            if not is_right
        ]
        for record in failed_records:
            record.state = TakenState.UNVERIFIED
        taken_versions.save(failed_records)
        return not failed_records

    def remove(self) -> Result:
        """Delete MinIO's files of the settled keys, and mark their records as removed.

        Call this only after `verify_copies` has returned True. A key's records are marked even if
        `_find_removable_paths` has left some drives out, so the mark does not prove that all files
        are gone.
        """
        result = Result()
        removed_records: list[TakenVersion] = []
        for versions in self._settled_version_lists:
            paths_by_drive = self._paths_by_key[_key_name(versions)]
            deletions = [_delete(drive, paths) for drive, paths in paths_by_drive.items()]
            result.freed_bytes += sum(deletion.freed_bytes for deletion in deletions)
            if not all(deletion.is_complete for deletion in deletions):
                result.failed_keys += 1
                continue
            if paths_by_drive:
                result.versions += versions
            # `absent` lists the configured drives that cannot be used now. They still have their
            # files, so the records stay unmarked, and a later removal counts them as still to do.
            is_drive_missing = bool(self._volume.absent)
            if not is_drive_missing:
                removed_records += map(self._record_of, versions)
        records_to_mark = [record for record in removed_records if not record.is_removed]
        for record in records_to_mark:
            record.is_removed = True
        taken_versions.save(records_to_mark)
        return result

    def _record_of(self, version: ListedVersion) -> TakenVersion:
        return self._records[version.key, version.version_id]


def _key_name(versions: Key) -> str:
    """Return the name of the key to which `versions` belong."""
    return versions[0].key


def _delete(drive: str, paths: Sequence[str]) -> file_deletion.Deletion:
    """Delete files from one drive in batches, until a batch fails or the drive hangs."""
    freed_bytes = 0
    for start in range(0, len(paths), FILES_PER_CALL):
        delete = partial(file_deletion.delete, drive, paths[start : start + FILES_PER_CALL])
        # The result is None if the drive hangs.
        deletion = drive_reads.call_on_drive(drive, delete)
        freed_bytes += deletion.freed_bytes if deletion else 0
        if deletion is None or not deletion.is_complete:
            return file_deletion.Deletion(freed_bytes, is_complete=False)
    return file_deletion.Deletion(freed_bytes, is_complete=True)
