"""Deletes MinIO's files of a batch of objects, once their copies in this cluster are verified.

In a takeover, a node has copied the objects on the drives of a stopped MinIO into this cluster
("here"). The removal job (`file_removal`) then frees the drives. For each batch of object keys, it
creates a `KeyRemoval`, and calls `verify_copies` and then `remove`.

On each drive, a key is a folder with the data files of all its versions and one metadata file,
`xl.meta`. So a key is removed as a whole, and only if all its versions are *settled*: the copy is
verified or repaired, or a client has deleted or overwritten it here (`REPLACED`). A copy is not
settled if its bytes differ from the original (`WRONG`), or nothing proves them right
(`UNVERIFIED`).

Three objects describe a version. A `ListedVersion` is the original on MinIO's drives. An *entry* is
the version in the database of objects here. A *record* (`TakenVersion`) has the takeover's state.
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
        versions: The versions of the keys that had files to delete, all of which were deleted.
        failed_keys: The number of keys with a file that could not be deleted.
    """

    versions: list[ListedVersion] = field(default_factory=list)
    freed_bytes: int = 0
    failed_keys: int = 0


class KeyRemoval:
    """Verifies the copies of some keys of MinIO's bucket `name`, and deletes MinIO's files.

    `bucket` is the bucket in this region, or None if a client has deleted that bucket.
    """

    def __init__(self, name: str, bucket: Bucket | None, keys: Sequence[Key]) -> None:
        key_names = [_key_name(versions) for versions in keys]
        self._bucket_name, self._bucket = name, bucket
        # The volume is the set of MinIO's drives. It is "whole" if none is missing or healing.
        self._volume = open_drives.volume()
        # The takeover's records, by key and version id.
        self._records = taken_versions.of_keys(name, key_names)
        # The entries here, by key and then by version id. Every key of the batch is present.
        self._entries_here = copy_audit.versions_here(bucket, key_names)
        self._settled_keys = self._select_settled(keys)
        # The paths to delete, by key and then by drive.
        self._paths_by_key = self._find_removable_paths()

    def _select_settled(self, keys: Sequence[Key]) -> list[Key]:
        """Return the keys whose versions are all settled, and not needed for another reason."""
        etags = {version.tag for versions in keys for version in versions}
        # A client may have made an S3 copy (CopyObject) of an imported object whose bytes were
        # wrong. The client's copy has the same entity tag, and can be repaired only from MinIO's
        # files. So an original stays while any `WRONG` record has its entity tag.
        wrong = taken_versions.in_state(TakenState.WRONG).filter(etag__in=etags)
        needed_etags = set(wrong.values_list("etag", flat=True))
        # A quarantined version is set aside until a person decides about it. It looks deleted,
        # although no client has deleted it, so its original must stay.
        quarantined = QuarantinedVersion.objects.filter(
            bucket=self._bucket_name, key__in=self._entries_here
        )
        needed_keys = set(quarantined.values_list("key", flat=True))
        return [
            versions
            for versions in keys
            if _key_name(versions) not in needed_keys
            and all(
                self._is_settled(version) and version.tag not in needed_etags
                for version in versions
            )
        ]

    def _is_settled(self, version: ListedVersion) -> bool:
        """Return whether a version's record allows the deletion of MinIO's files.

        If a client has deleted or overwritten a wrong or unverified copy, the record is changed to
        `REPLACED` in memory. That change is saved only if `remove` marks the record as removed. A
        version without a record is not settled.
        """
        record = taken_versions.record_of(self._records, version)
        if record is None:
            return False
        entry = self._entries_here[version.key].get(version.version_id)
        # The entry is the takeover's copy if an import wrote it, or if it is marked as having wrong
        # bytes. Any other entry is a client's own write or delete.
        is_copy_still_here = entry is not None and (
            is_imported(entry) or WRONG_BYTES in entry.headers.imported
        )
        if not is_copy_still_here and record.state in (TakenState.WRONG, TakenState.UNVERIFIED):
            record.state = TakenState.REPLACED
        return record.state in SETTLED_STATES

    def _find_removable_paths(self) -> dict[str, dict[str, list[str]]]:
        """Return the paths that may be removed, by key and by drive.

        A drive is left out, and keeps whatever it has of the key, if its `xl.meta` is missing,
        cannot be read, or has a version that the settled versions do not account for. If that
        leaves a key without any drive, `remove` does not count the key as failed.
        """
        drives, is_whole = tuple(self._volume.drives), self._volume.is_whole
        folders = [
            f"{self._bucket_name}/{xl_meta.folder_of(_key_name(versions))}"
            for versions in self._settled_keys
        ]
        # For each key's folder, read the `xl.meta` on each drive. `meta.records` are MinIO's own
        # descriptions of the versions (not `TakenVersion`s); None if the drive is missing or hangs.
        metas_of_keys = scan.read_folders([(drives, folder) for folder in folders])
        paths_by_key: dict[str, dict[str, list[str]]] = {}
        for versions, folder, metas in zip(self._settled_keys, folders, metas_of_keys, strict=True):
            paths_by_drive = {}
            for drive, meta in zip(drives, metas, strict=True):
                # The files of versions that MinIO itself had deleted or overwritten are removable
                # only if the volume is whole, so that all drives could be compared.
                files = removable_files(meta.records or (), versions, are_drives_whole=is_whole)
                if files:
                    paths_by_drive[drive] = [f"{folder}/{file}" for file in files]
            paths_by_key[_key_name(versions)] = paths_by_drive
        return paths_by_key

    def verify_copies(self, threads: JobThreads) -> bool:
        """Verify the copies again before their originals are deleted; return whether all pass.

        The record of a copy that fails becomes `UNVERIFIED`, so that MinIO's files of its key are
        kept. A version is skipped if it is a delete marker, if its key has no files to delete, or
        if it has no imported copy here any more.
        """
        originals, copies = [], []
        for versions in self._settled_keys:
            for version in versions:
                if not self._bucket or not self._paths_by_key[version.key] or version.is_delete:
                    continue
                entry = self._entries_here[version.key].get(version.version_id)
                if entry and is_imported(entry):
                    originals.append(version)
                    original = (self._bucket_name, version)
                    copies.append(StoredCopy(self._bucket, entry, originals=[original]))
        # Through `transfer`, the job can interrupt the reads. `parallel.run` calls `verify` for
        # each copy in a thread, and returns the results in the order of `copies`. Its last argument
        # gives the size of a copy.
        verify = partial(stored_copies.is_verified, transfer=threads.transfer)
        results = threads.parallel.run(verify, copies, lambda copy: copy.entry.size_bytes)
        failed = [
            self._record_of(version)
            for version, is_right in zip(originals, results, strict=True)
            if not is_right
        ]
        for record in failed:
            record.state = TakenState.UNVERIFIED
        taken_versions.save(failed)
        return not failed

    def remove(self) -> Result:
        """Delete MinIO's files of the settled keys, and mark their records as removed.

        Call this only after `verify_copies` has returned True. A key's records are marked even if
        `_find_removable_paths` has left some drives out, so the mark does not prove that all files
        are gone.
        """
        result = Result()
        removed: list[TakenVersion] = []
        for versions in self._settled_keys:
            paths_by_drive = self._paths_by_key[_key_name(versions)]
            deletions = [_delete(drive, paths) for drive, paths in paths_by_drive.items()]
            result.freed_bytes += sum(deletion.freed_bytes for deletion in deletions)
            if not all(deletion.is_complete for deletion in deletions):
                result.failed_keys += 1
                continue
            if paths_by_drive:
                result.versions += versions
            # A drive that is missing now still has its files. The records then stay unmarked, so
            # that a later removal counts these versions as still to be removed.
            is_drive_missing = bool(self._volume.absent)
            if not is_drive_missing:
                removed += map(self._record_of, versions)
        changed = [record for record in removed if not record.is_removed]
        for record in changed:
            record.is_removed = True
        taken_versions.save(changed)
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
