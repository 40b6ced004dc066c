"""Decides which of the files that one drive has of a key may be removed."""

from collections.abc import Sequence

from replication.regions.importing.core import xl_meta
from replication.regions.importing.core.import_plan import ListedVersion
from replication.regions.importing.core.xl_meta import Record, Version
from rs3gw.storage.core.objects import NULL_VERSION


def removable_files(
    records: Sequence[Record], settled: Sequence[ListedVersion], *, are_drives_whole: bool
) -> list[str]:
    """Return paths in the key's folder, in the order of their removal.

    One file describes all versions of the key. So nothing is returned unless every version that the
    drive has is accounted for. That file comes last, so that an interrupted removal can go on.

    Args:
        records: What the drive has.
        settled: MinIO's versions of the key. Each is verified here, or was replaced by a client.
        are_drives_whole: Whether no drive is missing or healing.
    """
    try:
        versions = list(map(xl_meta.parse_version, records))
    except xl_meta.BadFormat:
        return []
    dates = {one.version_id: one.modified_ms for one in settled}

    def is_accounted_for(version: Version) -> bool:
        if version.is_deleted or version.version_id not in dates:
            return version.is_deleted and are_drives_whole
        if version.version_id != NULL_VERSION:
            return True
        # An outdated drive has an object that a client has overwritten at MinIO.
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
