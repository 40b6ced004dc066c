"""Reads the rows of a table as a backup stores them, with the bodies that they need."""

import json
from collections.abc import Iterable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from functools import cached_property
from itertools import chain
from typing import Any

from django.db import OperationalError, connection, models

from rs3gw.backup import coded_bodies, tables
from rs3gw.backup.core.region_format import KEPT_BODIES, VERSIONS, bodies_of
from rs3gw.backup.packs.body_uses import BODY
from rs3gw.backup.packs.index_blocks import IndexRow
from rs3gw.backup.region import read_ahead
from rs3gw.common import database

BATCH_ROWS = 500
JOINED_ROWS = 1024
# How SQLite writes the JSON of a field itself, which is several times as fast as Django.
_AS_JSON = (
    (models.IntegerField | models.ForeignKey | models.CharField | models.TextField, "{}"),
    (models.JSONField, "json({})"),
    (models.BooleanField, "json(CASE {} WHEN 0 THEN 'false' WHEN 1 THEN 'true' END)"),
    (models.DateTimeField, "replace(replace({}, '+00:00', ''), ' ', 'T') || '+00:00'"),
)
# Versions as one row: Python's driver gives up the interpreter's lock for each row. It has no JSON
# of those with many parts, and a `BODY` only of those that are one body and not encrypted.
_JOINED_VERSIONS = """
SELECT group_concat(id),
group_concat(CASE WHEN length(parts) < 4096 THEN {json} ELSE '-' END, char(10)),
group_concat(
    CASE WHEN state = 'live' AND "placing" & 1 AND parts = '[]' AND size_bytes > 0 AND sha256 <> ''
    AND instr(headers, '"encryption"') = 0 THEN sha256 || printf(%s, size_bytes) ELSE '-' END
) FROM storage_objectversion WHERE {test}
"""


class TableRows:
    def __init__(self, table: str, model: tables.Model) -> None:
        self.columns = tables.columns_of(model)
        self._table, self._model = table, model

    @staticmethod
    def models() -> dict[str, tables.Model]:
        """Return the models, by their labels, whose tables this kind of backup contains."""
        return tables.regional_models()

    def numbered(self) -> Iterator[IndexRow]:
        """Yield all rows, with their places as IDs. Call it within a snapshot."""
        # Most tables are empty, and Django takes long to build a query.
        if database.fetch_one(f'SELECT 1 FROM "{self._model._meta.db_table}" LIMIT 1', ()):  # noqa: S608
            for number, values in enumerate(tables.read_rows(self._model), 1):
                yield number, tables.to_json(values), *self.needs(values)

    def among(self, ids: Sequence[int]) -> Iterable[IndexRow]:
        return self._read(f"id IN ({', '.join(['%s'] * len(ids))})", ids, pk__in=ids)

    def between(self, after: int, last: int, *, is_snapshot: bool) -> Iterator[IndexRow]:
        """Another thread reads versions ahead, unless it would have to see this one's snapshot."""
        if is_snapshot or self._table != VERSIONS or not self._json:
            for span in self._spans(after, last, BATCH_ROWS):
                yield from self._read_span(span)
            return
        with ThreadPoolExecutor(1, "backup-rows") as reader:
            spans = self._spans(after, last, JOINED_ROWS)
            yield from chain.from_iterable(read_ahead.results(reader, self._read_span, spans))

    def _spans(self, after: int, last: int, count: int) -> Iterator[tuple[int, int]]:
        ids = f"SELECT id FROM {self._model._meta.db_table} WHERE id > %s AND id <= %s ORDER BY id"  # noqa: S608
        query = f"SELECT MAX(id) FROM ({ids} LIMIT {count}) ids"  # noqa: S608
        while after < last and (end := database.fetch_all(query, (after, last))[0][0]):
            yield after, end
            after = end
        # A loss of power must not bring back a row that was passed over.
        database.wait_for_local_sync()

    def _read_span(self, span: tuple[int, int]) -> Iterable[IndexRow]:
        return self._read("id > %s AND id <= %s", span, pk__gt=span[0], pk__lte=span[1])

    def _read(self, test: str, values: Sequence[int], **same: Any) -> Iterable[IndexRow]:
        if self._json:
            # SQLite refuses damaged JSON, which Django takes as text.
            with suppress(OperationalError):
                read = self._read_versions if self._table == VERSIONS else self._read_json
                rows = read(test, values)
                # The catalog must not remember a change that a loss of power undoes.
                database.wait_for_local_sync()
                return rows
        return self._read_by_django(**same)

    def _read_by_django(self, **test: Any) -> list[IndexRow]:
        """Read the rows that match the filter `test` through the ORM, ordered by primary key."""
        found = self._model._base_manager.filter(**test).order_by("pk").values_list(*self.columns)
        at, rows = self.columns.index("id"), list(found)
        database.wait_for_local_sync()
        return [(one[at], tables.to_json(one), *self.needs(one)) for one in rows]

    def _read_json(self, test: str, values: Sequence[int]) -> Iterable[IndexRow]:
        query = (
            f"SELECT id, {self._json} FROM {self._model._meta.db_table} WHERE {test} ORDER BY id"  # noqa: S608
        )
        return [(row_id, text, b"", None) for row_id, text in database.fetch_all(query, values)]

    def _read_versions(self, test: str, values: Sequence[int]) -> Iterable[IndexRow]:
        query = _JOINED_VERSIONS.format(json=self._json, test=test)
        [(ids, texts, bodies)] = database.fetch_all(query, ("%016llx", *values))
        return self._split_versions(ids, texts, bodies) if ids else ()

    def _split_versions(self, ids: str, texts: str, bodies: str) -> Iterator[IndexRow]:
        found = zip(map(int, ids.split(",")), texts.split("\n"), bodies.split(","), strict=True)
        for row_id, text, body in sorted(found):
            if body != "-":
                yield row_id, text, bytes.fromhex(body), None
            elif text != "-":
                yield row_id, text, *self.needs(json.loads(text))
            else:
                yield from self._read_by_django(pk=row_id)

    @cached_property
    def _json(self) -> str:
        """The SQL for the JSON of a row, if the database can write it."""
        values = [
            next(
                (how.format(f'"{field.column}"') for of, how in _AS_JSON if isinstance(field, of)),
                "",
            )
            for field in self._model._meta.concrete_fields
        ]
        if connection.vendor != "sqlite" or not all(values):
            return ""
        return f"json_array({', '.join(values)})"

    def needs(self, values: Sequence[Any]) -> tuple[bytes, str | None]:
        """Return the bodies that a row refers to, encoded, and the ARN of its key or None."""
        if self._table not in (VERSIONS, KEPT_BODIES):
            return b"", None
        row, arn = dict(zip(self.columns, values, strict=True)), None
        if self._table == KEPT_BODIES:
            # Their rows have no size, so only those that are here can be read.
            bodies = [(row["sha256"], coded_bodies.size_by_files(row["sha256"]))]
        else:
            bodies = bodies_of(row)
            if row["state"] == "live":
                arn = (row["headers"].get("encryption") or {}).get("arn")
        return b"".join(BODY.pack(bytes.fromhex(name), size) for name, size in bodies if size), arn
