"""Reads a few columns of many index rows. Each batch is a short query outside any transaction."""

import json
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from typing import Any

from rs3gw.common import database
from rs3gw.s3.finding.core.space_tally import Version
from rs3gw.storage import usage
from rs3gw.storage.core.key_order import successor
from rs3gw.storage.listing import ListingRow, Visible
from rs3gw.storage.models import Bucket

BATCH_ROWS = 5000
# A request reads no further batch after this time.
STEP_SECONDS = 0.4
# SQLite uses a partial index only for a condition that is spelled as in its definition.
CURRENT = "is_latest AND state = 'live'"
ALL_VERSIONS = f"NOT (state = 'tombstone') AND {usage.IS_VERSION}"
_NO_LIMIT = 2**62


def key_after(key: str) -> str:
    """Return the least key after one; no key contains NUL."""
    return key + "\x01" if key else ""


@dataclass(frozen=True, slots=True)
class Span:
    """The rows that meet an SQL condition, from the key `start` to before `end`."""

    bucket_id: int
    condition: str
    start: str
    end: str | None

    @classmethod
    def under(cls, bucket: Bucket, prefix: str, condition: str = CURRENT) -> Span:
        return cls(bucket.pk, condition, prefix, successor(prefix))

    def starting_at(self, key: str) -> Span:
        return replace(self, start=max(self.start, key))

    def read(
        self, columns: Sequence[str], limit: int, parameters: Sequence[object] = ()
    ) -> list[list[Any]]:
        """Return a list of values for each SQL expression in `columns`, in key order."""
        # One row of arrays, because SQLite's driver competes with other requests for Python's
        # global lock at each row.
        is_sqlite = database.thread_connection().vendor == "sqlite"
        array = "json_group_array(c{})" if is_sqlite else "CAST(json_agg(c{}) AS text)"
        arrays = ", ".join(map(array.format, range(len(columns))))
        named = ", ".join(f"{column} AS c{number}" for number, column in enumerate(columns))
        upper, end = ("", ()) if self.end is None else ("AND key < %s", (self.end,))
        [row] = database.fetch_all(
            f"SELECT {arrays} FROM (SELECT {named} FROM storage_objectversion v "  # noqa: S608
            f"WHERE bucket_id = %s AND {self.condition} AND key >= %s {upper} "
            "ORDER BY bucket_id, key LIMIT %s) batch",
            (*parameters, self.bucket_id, self.start, *end, limit),
        )
        return [json.loads(text or "[]") for text in row]


def version_batches(span: Span, is_visible: Visible | None) -> Iterator[tuple[list[Version], bool]]:
    """Yield the visible versions of one or more whole keys, and whether more may follow."""
    columns = ["key", "size_bytes", "is_latest", "state = 'marker'"]
    if is_visible:
        columns += ["hlc", "CAST(headers AS text)"]
    has_more = True
    while has_more:
        rows: list[Any] = list(zip(*span.read(columns, BATCH_ROWS), strict=True))
        if has_more := len(rows) == BATCH_ROWS:
            # The batch may have only some versions of its last key.
            last = rows[-1][0]
            whole_key = replace(span, start=last, end=key_after(last)).read(columns, _NO_LIMIT)
            rows = [*(row for row in rows if row[0] != last), *zip(*whole_key, strict=True)]
            span = span.starting_at(key_after(last))
        if is_visible:
            rows = [
                (key, size, is_latest, is_marker)
                for key, size, is_latest, is_marker, hlc, headers in rows
                if is_visible(ListingRow(key, "", size, hlc, headers, "{}", "", None))
            ]
        if rows:
            yield rows, has_more
