"""Reads the rows of a table as a backup stores them, with the bodies that they need."""

import json
from collections.abc import Iterator, Sequence
from contextlib import suppress
from functools import cached_property
from typing import Any

from django.db import OperationalError, connection, models

from rs3gw.backup import tables
from rs3gw.backup.core.region_format import KEPT_BODIES, VERSIONS, bodies_of
from rs3gw.backup.packs.index_blocks import BODY, IndexRow
from rs3gw.common import database
from rs3gw.storage.disks import blobs

BATCH_ROWS = 500
# How SQLite writes the JSON of a field itself, which is several times as fast as Django.
_AS_JSON = (
    (models.IntegerField | models.ForeignKey | models.CharField | models.TextField, "{}"),
    (models.JSONField, "json({})"),
    (models.BooleanField, "json(CASE {} WHEN 0 THEN 'false' WHEN 1 THEN 'true' END)"),
    (models.DateTimeField, "replace(replace({}, '+00:00', ''), ' ', 'T') || '+00:00'"),
)
# The hash and the size of a version that is one body, and is not encrypted.
_PLAIN_BODY = """
CASE WHEN state = 'live' AND "placing" & 1 AND parts = '[]' AND size_bytes > 0
AND instr(headers, '"encryption"') = 0 THEN sha256 END, size_bytes
"""


class TableRows:
    def __init__(self, table: str, model: tables.Model) -> None:
        self.columns = tables.columns_of(model)
        self._table, self._model = table, model

    def numbered(self) -> Iterator[IndexRow]:
        """Yield all rows, with their places as IDs. Call it within a snapshot."""
        # Most tables are empty, and Django takes long to build a query.
        if database.fetch_one(f'SELECT 1 FROM "{self._model._meta.db_table}" LIMIT 1', ()):  # noqa: S608
            for number, values in enumerate(tables.read_rows(self._model), 1):
                yield number, tables.to_json(values), *self._needs(values)

    def among(self, ids: Sequence[int]) -> list[IndexRow]:
        return self._read(f"id IN ({', '.join(['%s'] * len(ids))})", ids, len(ids), pk__in=ids)

    def between(self, after: int, last: int) -> Iterator[IndexRow]:
        while after < last and (
            rows := self._read(
                "id > %s AND id <= %s", (after, last), BATCH_ROWS, pk__gt=after, pk__lte=last
            )
        ):
            yield from rows
            after = rows[-1][0]

    def _read(self, test: str, values: Sequence[int], count: int, **same: Any) -> list[IndexRow]:
        if self._select:
            # SQLite refuses damaged JSON, which Django takes as text.
            with suppress(OperationalError):
                query = f"{self._select} WHERE {test} ORDER BY id LIMIT {count}"
                rows = database.fetch_all(query, values)
                # The catalog must not remember a change that a loss of power undoes.
                database.wait_for_sync()
                return self._with_needs(rows)
        found = self._model._base_manager.filter(**same).order_by("pk").values_list(*self.columns)
        at, rows = self.columns.index("id"), list(found[:count])
        database.wait_for_sync()
        return [(one[at], tables.to_json(one), *self._needs(one)) for one in rows]

    @cached_property
    def _select(self) -> str:
        values = [
            next(
                (how.format(f'"{field.column}"') for of, how in _AS_JSON if isinstance(field, of)),
                "",
            )
            for field in self._model._meta.concrete_fields
        ]
        if connection.vendor != "sqlite" or not all(values):
            return ""
        more = f", {_PLAIN_BODY}" if self._table == VERSIONS else ""
        return f"SELECT id, json_array({', '.join(values)}){more} FROM {self._model._meta.db_table}"  # noqa: S608

    def _with_needs(self, found: list[database.Row]) -> list[IndexRow]:
        if self._table != VERSIONS:
            return [(row_id, text, b"", None) for row_id, text in found]
        return [
            (row_id, text, BODY.pack(bytes.fromhex(sha256), size_bytes), None)
            if sha256
            else (row_id, text, *self._needs(json.loads(text)))
            for row_id, text, sha256, size_bytes in found
        ]

    def _needs(self, values: Sequence[Any]) -> tuple[bytes, str | None]:
        if self._table not in (VERSIONS, KEPT_BODIES):
            return b"", None
        row, arn = dict(zip(self.columns, values, strict=True)), None
        if self._table == KEPT_BODIES:
            # Their rows have no size, so only those that are here can be read.
            bodies = [(row["sha256"], blobs.confirmed_size(row["sha256"]) or 0)]
        else:
            bodies = bodies_of(row)
            if row["state"] == "live":
                arn = (row["headers"].get("encryption") or {}).get("arn")
        return b"".join(BODY.pack(bytes.fromhex(name), size) for name, size in bodies if size), arn
