"""Estimates the time and the room that a migration needs, without reading a large table."""

from typing import Any

from django.db import connection
from django.db.migrations import Migration, operations
from django.db.migrations.operations.base import Operation

from rs3gw.common.database import fetch_all
from rs3gw.common.wider_columns import WidenText

# SQLite rewrites a table that changes. These are pessimistic estimates.
ROWS_PER_SECOND = 50_000
ROW_BYTES = 4096
COUNTED_ROWS_MAX = 10_000
_COUNT = "SELECT COUNT(*) FROM (SELECT 1 FROM {table} LIMIT %s) counted"
_ESTIMATE = {
    "sqlite": "SELECT (SELECT MAX(rowid) FROM {table}) - (SELECT MIN(rowid) FROM {table}) + 1",
    "postgresql": "SELECT reltuples FROM pg_class WHERE oid = to_regclass('{table}')",
}
_SIZE = {
    "sqlite": "SELECT page_count * page_size FROM pragma_page_count, pragma_page_size",
    "postgresql": "SELECT pg_database_size(current_database())",
}


def affected_rows(migration: Migration) -> int:
    """Return about how many rows a migration may read or rewrite."""
    prefix = f"{migration.app_label}_"
    tables = {name for name in connection.introspection.table_names() if name.startswith(prefix)}
    models = {_model_name(one) for one in migration.operations if _touches_rows(one)}
    if "" not in models:
        tables &= {prefix + name.lower() for name in models}
    return sum(map(_estimate_rows, tables))


def room_bytes(rows: int) -> int:
    """Return the room to rewrite so many rows: at most a copy of the database, and its log."""
    [(size_bytes,)] = fetch_all(_SIZE[connection.vendor], ())
    return min(rows * ROW_BYTES, 2 * int(size_bytes))


def _touches_rows(operation: Operation) -> bool:
    if isinstance(operation, operations.RunPython):
        # Some functions only have a docstring, which says what the worker will do.
        code = getattr(operation.code, "__code__", None)
        return code is None or bool(code.co_names)
    if isinstance(operation, operations.AddField):
        field: Any = operation.field.clone()
        field.set_attributes_from_name(operation.name)
        is_checked = field.unique or field.db_index or field.db_check(connection)
        return bool(is_checked or field.has_default() or not field.null)
    return not isinstance(
        operation, operations.CreateModel | operations.AlterModelOptions | WidenText
    )


def _model_name(operation: Operation) -> str:
    """Return the model that an operation changes; "" if it may be any of its app."""
    if isinstance(operation, operations.RunPython | operations.RunSQL):
        return str(operation.hints.get("model_name", ""))
    return str(getattr(operation, "model_name", getattr(operation, "name", "")))


def _estimate_rows(table: str) -> int:
    quoted = connection.ops.quote_name(table)
    [(counted,)] = fetch_all(_COUNT.format(table=quoted), (COUNTED_ROWS_MAX,))
    if counted < COUNTED_ROWS_MAX:
        return int(counted)
    [(estimate,)] = fetch_all(_ESTIMATE[connection.vendor].format(table=quoted), ())
    return int(max(counted, estimate))
