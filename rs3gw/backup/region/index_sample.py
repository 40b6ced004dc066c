"""The part of a backup that a trial restores: all settings, and other versions each week."""

from dataclasses import replace
from datetime import datetime

from rs3gw.backup import row_changes
from rs3gw.backup.core.region_format import VERSIONS, Head

WEEK_DAYS = 7
# The tables of the packs for so many bytes cost about as much as a row.
BODY_BYTES_PER_ROW = 128 * 1024


def of(head: Head, row_count: int, made_at: datetime) -> Head:
    """Return a head with about so many versions. Only a small one keeps the packs of objects."""
    index = head.index
    if max(index.version_count, head.totals.body_bytes // BODY_BYTES_PER_ROW) > row_count:
        head = replace(head, pack_lists=[])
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
