"""Decides which files of a key may be deleted from one of MinIO's drives.

After a node has copied the objects of a stopped MinIO into this region ("here"), it deletes MinIO's
files. On each drive, a key is a folder. Its file `xl.meta` has a record of each version, and a
version's data is in the files `DATA_DIR/part.N`. A version that `is_deleted` is one that MinIO had
deleted but not purged yet. A "healing" drive is a replacement that MinIO had not finished filling.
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
    key, so the result is empty unless every version on the drive is accounted for. `xl.meta` comes
    last, because an interrupted removal needs it to find the remaining part files.

    Args:
        records: The version records in the drive's `xl.meta`.
        settled: MinIO's versions of the key. Each is verified here, or was replaced by a client.
        are_drives_whole: Whether no drive is missing or healing.
    """
    try:
        versions = list(map(xl_meta.parse_version, records))
    except xl_meta.BadFormat:
        return []
    dates = {one.version_id: one.modified_ms for one in settled}

    def is_accounted_for(version: Version) -> bool:
        if version.is_deleted:
            return are_drives_whole
        if version.version_id not in dates:
            return False
        if version.version_id != NULL_VERSION:
            return True
        # Without versioning, every write of a key has the ID `null`, so the dates must be compared.
        # An older date means that this drive has missed an overwrite at MinIO.
        modified_ms, settled_ms = version.modified_ns // 1_000_000, dates[NULL_VERSION]
        return modified_ms == settled_ms or (modified_ms < settled_ms and are_drives_whole)

    if not versions or not all(map(is_accounted_for, versions)):
        return []
    parts = {
        f"{xl_meta.id_text(version.stored.data_dir)}/part.{number}"
        for version in versions
        if version.stored is not None
        for number, _ in version.stored.parts
    }
    return [*sorted(parts), xl_meta.FILE_NAME]
