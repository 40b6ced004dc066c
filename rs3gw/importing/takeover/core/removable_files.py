"""Decides which files of an object may be deleted from one drive of a stopped MinIO.

Once a node has copied MinIO's objects, `rs3gw takeover remove-files` frees their space on MinIO's
drives. The removal calls `removable_files` for each object key and each drive.

On a drive, each key is a folder like this:

    xl.meta             one record for each version of the key
    DATA_DIR/part.N     the data of one version, in a subfolder that the version's record names

A drive that was offline for a while may still have versions that were since deleted or overwritten.
"""

from collections.abc import Sequence

from rs3gw.importing.core import xl_meta
from rs3gw.importing.core.import_plan import ListedVersion
from rs3gw.importing.core.xl_meta import Record, Version
from rs3gw.storage.core.objects import NULL_VERSION


def removable_files(
    records: Sequence[Record], settled: Sequence[ListedVersion], *, are_drives_whole: bool
) -> list[str]:
    """Return the files of a key that may be deleted from one drive, in the order of deletion.

    The paths are relative to the key's folder. A single `xl.meta` describes all versions of the
    key, so the result is empty if any version on the drive is still needed, or if a record
    cannot be parsed. `xl.meta` comes last, because an interrupted removal needs it to find the
    remaining part files.

    Args:
        records: The version records in the drive's `xl.meta`.
        settled: The key's versions, as a scan of all drives has listed them. The caller has made
            sure that each is *settled*: its copy is verified, or a client has replaced the copy.
        are_drives_whole: Whether all of MinIO's drives are present, and none is a replacement that
            MinIO had not finished filling.
    """
    try:
        versions = list(map(xl_meta.parse_version, records))
    except xl_meta.BadFormat:
        return []
    settled_ms_by_id = {listed.version_id: listed.modified_ms for listed in settled}

    def is_accounted_for(version: Version) -> bool:
        """Return whether this drive's files of a version are no longer needed.

        That is so if the version is settled, or if it was deleted or overwritten at MinIO. A delete
        or an overwrite is trusted only if all drives could be compared (`are_drives_whole`).
        """
        # This is not a delete marker, but a version that MinIO had deleted and not yet purged.
        if version.is_deleted:
            return are_drives_whole
        if version.version_id not in settled_ms_by_id:
            return False
        if version.version_id != NULL_VERSION:
            return True
        # Without versioning, every write of a key has the ID `null`, so the dates must be compared.
        # An older date means that this drive has missed an overwrite at MinIO.
        modified_ms, settled_ms = version.modified_ns // 1_000_000, settled_ms_by_id[NULL_VERSION]
        return modified_ms == settled_ms or (modified_ms < settled_ms and are_drives_whole)

    if not versions or not all(map(is_accounted_for, versions)):
        return []
    # `stored` describes a version's data, and is None for a version without any (a delete marker).
    part_files = {
        f"{xl_meta.id_text(version.stored.data_dir)}/part.{number}"
        for version in versions
        if version.stored is not None
        for number, _size_bytes in version.stored.parts
    }
    return [*sorted(part_files), xl_meta.FILE_NAME]
