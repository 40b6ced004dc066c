"""The part of a backup that a trial restores: all settings, and other versions each week."""

from dataclasses import replace
from datetime import datetime

from rs3gw.backup import row_changes
from rs3gw.backup.core.region_format import VERSIONS, Head

WEEK_DAYS = 7


def of(head: Head, row_count: int, made_at: datetime) -> Head:
    """Return a head with about so many versions, and without the packs of objects."""
    head, index = replace(head, pack_lists=[]), head.index
    if index.version_count <= row_count:
        return head
    versions = [one for one in index.blocks if one.table == VERSIONS]
    count = max(1, len(versions) * row_count // index.version_count)
    start = made_at.toordinal() // WEEK_DAYS * count % len(versions)
    # Rows of the other large tables refer to versions, or to each other.
    blocks = [one for one in index.blocks if one.table not in row_changes.TABLES]
    blocks += (2 * versions)[start : start + count]
    room = {"index_bytes": head.manifest["index_bytes"] * count // len(versions)}
    return replace(head, manifest=head.manifest | room, index=replace(index, blocks=blocks))
