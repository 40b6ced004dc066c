"""Checks the checksums of index rows, adds missing ones, and updates them with the headers."""

import json

from django.db import connection

from rs3gw.common import clock, database
from rs3gw.storage import commit, damaged_rows, rows
from rs3gw.storage.core import row_sums
from rs3gw.storage.core.objects import ObjectHeaders
from rs3gw.storage.models import ObjectVersion

PAGE_ROWS = 200
_PAGE = (
    f"SELECT {rows.ENTRY_COLUMNS} FROM storage_objectversion "  # noqa: S608  (our own columns)
    "WHERE id > %s ORDER BY id LIMIT %s"
)
_SET_SUMS = (
    "UPDATE storage_objectversion SET context = %s, headers = %s, metadata = %s, tags = %s, "
    "checksums = %s, parts = %s, settles = %s, listed_sum = %s, entry_sum = %s WHERE id = %s"
)


def check_next_rows(after: int) -> tuple[int, list[int]]:
    """Check the next rows after the id `after`, and add checksums to rows without them.

    Returns:
        The id of the last row (0 if there are no more), and the ids of the damaged rows.
    """
    page = database.fetch_all(_PAGE, (after, PAGE_ROWS))
    without_sums = [int(row[0]) for row in page if None in row[row_sums.SUM_COLUMNS]]
    if without_sums and clock.now() >= damaged_rows.checksums_start_time():
        commit.run(lambda: _backfill_checksums(without_sums))
    damaged = [int(row[0]) for row in page if not row_sums.is_intact(row)]
    return (int(page[-1][0]) if page else 0), damaged


def _backfill_checksums(row_ids: list[int]) -> None:
    changes = []
    for row in _lock_and_read(row_ids):
        if None in row[row_sums.SUM_COLUMNS]:
            normalized = row_sums.normalize_json(row)
            values = [normalized[place] for place in row_sums.JSON_COLUMN_INDEXES]
            changes.append((*values, *row_sums.row_checksums(normalized), row[0]))
    with connection.cursor() as cursor:
        cursor.executemany(_SET_SUMS, changes)


def _lock_and_read(row_ids: list[int]) -> list[database.Row]:
    """Lock rows until the transaction ends, and return them."""
    list(ObjectVersion.objects.select_for_update().filter(pk__in=row_ids).values_list("pk"))
    return rows.read_rows(row_ids)


def compare_and_set_headers(row_id: int, text: str, renewed: str) -> bool:
    """Replace the JSON `text` of a version's headers by `renewed`, in the caller's transaction.

    Returns:
        False if the version is gone, or its headers have changed meanwhile.

    Raises:
        EntryDamaged: The row does not match its checksums.
    """
    locked = _lock_and_read([row_id])
    if not locked or locked[0][13] != text:
        return False
    [entry] = rows.read_entries([row_id])
    current = entry.headers
    headers = {**json.loads(renewed), "content_type": current.content_type}
    rows.update_headers(row_id, ObjectHeaders.from_json(headers, current.metadata, current.tags))
    return True
