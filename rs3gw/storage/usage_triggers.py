"""Database triggers that add each change of the index to `UsageChange`.

On PostgreSQL each connection adds to rows of its own, so that no writer waits for another.
"""

from collections.abc import Iterator

from django.db import connection

from rs3gw.common.triggers import Trigger
from rs3gw.storage.core.copy_wanted import STAND_IN
from rs3gw.storage.core.usage_tally import (
    COVERED,
    CURRENT_OBJECT,
    HAS_VERSION_ID,
    IS_STAND_IN,
    TOMBSTONE,
)

# A span is this many consecutive ids of the index. Stored sums and triggers depend on it.
SPAN_ROWS = 4096
_COLUMNS = 'bucket_id, version_id, is_latest, state, size_bytes, origin_region, "placing", hlc'


def row_values(row: str) -> tuple[str, str, str]:
    """Return SQL for the bucket, origin and kind of the row of this name, its size and its hlc."""
    # A damaged row may hold anything, and deleting it must still work.
    bucket, size, hlc = (
        f"COALESCE(CAST({row}.{column} AS bigint), 0)"
        for column in ("bucket_id", "size_bytes", "hlc")
    )
    kind = (
        f"CASE WHEN {row}.state = 'tombstone' THEN {TOMBSTONE} ELSE "
        f"CASE WHEN {row}.is_latest AND {row}.state = 'live' THEN {CURRENT_OBJECT} ELSE 0 END + "
        f"CASE WHEN {row}.version_id <> 'null' THEN {HAS_VERSION_ID} "
        f"WHEN {row}.is_latest THEN 0 ELSE {COVERED} END + "
        f'CASE WHEN {row}."placing" >= {STAND_IN} THEN {IS_STAND_IN} ELSE 0 END END'
    )
    group = f"{bucket}, COALESCE(CAST({row}.origin_region AS text), ''), {kind}"
    return group, f"CASE WHEN {row}.state = 'live' THEN {size} ELSE 0 END", hlc


def definitions() -> Iterator[Trigger]:
    new, old = _add("NEW", 1), _add("OLD", -1)
    actions = {"insert": new, "delete": old, f"update of {_COLUMNS}": f"{old}; {new}"}
    return (Trigger("storage_objectversion", "usage", *one) for one in actions.items())


def _add(row: str, sign: int) -> str:
    writer, least = ("0", "MIN") if connection.vendor == "sqlite" else ("pg_backend_pid()", "LEAST")
    group, size, hlc = row_values(row)
    return (
        "INSERT INTO storage_usagechange "  # noqa: S608  (our own SQL)
        "(bucket_id, origin, kind, span, writer, versions, size_bytes, first_hlc, removals) "
        f"VALUES ({group}, {row}.id / {SPAN_ROWS}, {writer}, {sign}, {sign} * {size}, {hlc}, "
        f"{int(sign < 0)}) "
        "ON CONFLICT (bucket_id, span, kind, writer, origin) DO UPDATE SET "
        "versions = storage_usagechange.versions + excluded.versions, "
        "size_bytes = storage_usagechange.size_bytes + excluded.size_bytes, "
        "first_hlc = CASE WHEN storage_usagechange.versions = 0 THEN excluded.first_hlc "
        f"ELSE {least}(storage_usagechange.first_hlc, excluded.first_hlc) END, "
        "removals = storage_usagechange.removals + excluded.removals"
    )
