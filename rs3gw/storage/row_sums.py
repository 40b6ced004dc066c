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
_COMPLETE = (
    "UPDATE storage_objectversion SET context = %s, headers = %s, metadata = %s, tags = %s, "
    "checksums = %s, parts = %s, settles = %s, listed_sum = %s, entry_sum = %s WHERE id = %s"
)


def check_next_rows(after: int) -> tuple[int, list[int]]:
    """Check the next rows after the id `after`, and add checksums to rows without them.

    Returns:
        The id of the last of them, 0 when there are no more, and those that are damaged.
    """
    found = database.fetch_all(_PAGE, (after, PAGE_ROWS))
    lacking = [int(row[0]) for row in found if None in row[24:]]
    if lacking and clock.now() >= damaged_rows.sums_begin_at():
        commit.run(lambda: _complete(lacking))
    damaged = [int(row[0]) for row in found if not row_sums.is_intact(row)]
    return (int(found[-1][0]) if found else 0), damaged


def _complete(row_ids: list[int]) -> None:
    changes = []
    for row in _locked(row_ids):
        if None in row[24:]:
            formed = row_sums.in_form(row)
            values = [formed[place] for place in row_sums.JSON_PLACES]
            changes.append((*values, *row_sums.of_row(formed), row[0]))
    with connection.cursor() as cursor:
        cursor.executemany(_COMPLETE, changes)


def _locked(row_ids: list[int]) -> list[database.Row]:
    """Return rows that nobody changes before the transaction ends."""
    list(ObjectVersion.objects.select_for_update().filter(pk__in=row_ids).values_list("pk"))
    return rows.read_rows(row_ids)


def exchange_headers(row_id: int, text: str, renewed: str) -> bool:
    """Replace the JSON `text` of a version's headers by `renewed`, in the caller's transaction.

    Returns:
        Whether it still had the old ones.

    Raises:
        EntryDamaged: The row does not match its checksums.
    """
    found = _locked([row_id])
    if not found or found[0][13] != text:
        return False
    [entry] = rows.read_entries([row_id])
    kept = entry.headers
    headers = {**json.loads(renewed), "content_type": kept.content_type}
    rows.change_labels(row_id, ObjectHeaders.from_json(headers, kept.metadata, kept.tags))
    return True
