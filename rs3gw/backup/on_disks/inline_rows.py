"""Reads rows for a backup that leaves the large bodies where they are."""

from collections.abc import Iterable, Iterator, Sequence
from typing import Any

from rs3gw.backup import tables
from rs3gw.backup.core import stream_batches
from rs3gw.backup.packs.body_uses import BODY
from rs3gw.backup.packs.index_blocks import IndexRow
from rs3gw.backup.region.index_rows import BATCH_ROWS, TableRows
from rs3gw.bodies import body_reads
from rs3gw.common import database

# The highest `RS3GW_INLINE_BODY_MAX`. Bodies stay in the database when that is lowered.
INLINE_BYTES_MAX = 256 * 1024
_INLINE = "SELECT sha256 FROM storage_inlinebody WHERE sha256 IN"
_INLINE_SIZE = "SELECT length(data) FROM storage_inlinebody WHERE sha256 = %s"


class InlineRows(TableRows):
    @staticmethod
    def models() -> dict[str, tables.Model]:
        return tables.journaled_models()

    def numbered(self) -> Iterator[IndexRow]:
        return _without_files(super().numbered())

    def among(self, ids: Sequence[int]) -> Iterable[IndexRow]:
        return _without_files(super().among(ids))

    def between(self, after: int, last: int, *, is_snapshot: bool) -> Iterator[IndexRow]:
        return _without_files(super().between(after, last, is_snapshot=is_snapshot))

    def needs(self, values: Sequence[Any]) -> tuple[bytes, str | None]:
        """Return the small bodies that a row refers to, encoded, and the ARN of its key or None."""
        if self._table != "storage.uploadpart":
            return super().needs(values)
        # Look the stored size up, because the row has the part's size before encryption.
        sha256 = values[self.columns.index("sha256")]
        found = database.fetch_one(_INLINE_SIZE, (sha256,))
        return BODY.pack(bytes.fromhex(sha256), found[0]) if found and found[0] else b"", None


def _without_files(rows: Iterable[IndexRow]) -> Iterator[IndexRow]:
    for batch in stream_batches.by_size(rows, lambda row: len(row[1]), 2**20, BATCH_ROWS):
        inline = _inline_among(dict(BODY.iter_unpack(b"".join(row[2] for row in batch))))
        for row_id, text, bodies, arn in batch:
            kept = (BODY.pack(*one) for one in BODY.iter_unpack(bodies) if one[0] in inline)
            yield row_id, text, b"".join(kept), arn


def _inline_among(sizes: dict[bytes, int]) -> set[bytes]:
    found = {digest for digest, size_bytes in sizes.items() if body_reads.is_inline(size_bytes)}
    doubtful = (one.hex() for one in sizes.keys() - found if sizes[one] <= INLINE_BYTES_MAX)
    for names in stream_batches.by_count(doubtful, BATCH_ROWS):
        found.update(bytes.fromhex(row[0]) for row in database.fetch_where_in(_INLINE, (), names))
    return found
