"""Copies the index of one moment into a local file, so that no snapshot waits for a destination."""

import sqlite3
from collections.abc import Generator, Iterator
from contextlib import closing, contextmanager
from itertools import groupby, islice
from pathlib import Path
from typing import Any

from django.conf import settings

from rs3gw.backup import tables
from rs3gw.backup.core.backup_format import Totals
from rs3gw.backup.core.region_format import VERSIONS, bodies_of, compress
from rs3gw.storage.disks import blobs
from rs3gw.storage.disks.body_locations import Body
from rs3gw.storage.models import Bucket, KeptBody

IDS_PER_BLOCK = 4096
BLOCK_BYTES = 4 * 2**20
BATCH_ROWS = 500
# A row in a database, with its indexes, is up to so many times as large as its JSON.
DATABASE_GROWTH = 2
# Small bodies go into packs. Unfinished uploads are not backed up. The rest describes the
# files of one node.
_LEFT_OUT = frozenset(
    {
        *(f"storage.{name}" for name in ("inlinebody", "multipartupload", "uploadpart")),
        *(f"replication.{n}" for n in ("healingitem", "healingjob", "damagedbody", "dropmark")),
        "cluster.leaverun",
    }
)
_TABLES = """
PRAGMA journal_mode = OFF;
PRAGMA synchronous = OFF;
PRAGMA cache_size = -32000;
CREATE TABLE block (name, label, packed);
CREATE TABLE body (name PRIMARY KEY, size, bucket, key) WITHOUT ROWID;
CREATE TABLE queue (list, name, size, PRIMARY KEY (list, name)) WITHOUT ROWID;
"""


class IndexSnapshot:
    """The blocks of all tables, the bodies that they name, and lists of such bodies."""

    def __init__(self, database: sqlite3.Connection) -> None:
        self._database = database
        self.columns: dict[str, list[str]] = {}
        self.key_arns: set[str] = set()
        self.version_count = self._row_count = self._text_bytes = 0
        self._bucket_names: dict[int, str] = {}

    def take(self) -> Generator[int, None, None]:
        """Read the index, and yield the size of each block. Close the generator."""
        with tables.snapshot():
            for table, model in tables.backed_up_models(has_index=True).items():
                if table not in _LEFT_OUT:
                    yield from self._copy_table(table, model)
            self._bucket_names = dict(Bucket.objects.values_list("pk", "name"))
            # Their rows have no size, so only those that are here can be read.
            for name in KeptBody.objects.values_list("sha256", flat=True).iterator():
                if size_bytes := blobs.confirmed_size(name):
                    self._add_bodies([(name, size_bytes, 0, name)])

    def blocks(self) -> Iterator[tuple[str, str, bytes]]:
        return self._database.execute("SELECT name, label, packed FROM block")

    def bodies(self) -> Iterator[Body]:
        return self._database.execute("SELECT name, size FROM body")

    def names(self, sha256: str) -> bool:
        found = self._database.execute("SELECT 1 FROM body WHERE name = ?", (sha256,))
        return found.fetchone() is not None

    def add_to(self, list_name: str, body: Body) -> None:
        self._database.execute("INSERT INTO queue VALUES (?, ?, ?)", (list_name, *body))

    def listed(self, list_name: str) -> Iterator[Body]:
        return self._database.execute("SELECT name, size FROM queue WHERE list = ?", (list_name,))

    def objects_of(self, list_name: str, count_max: int) -> list[str]:
        """Return `bucket/key` of an object for the first bodies of a list."""
        query = "SELECT DISTINCT bucket, key FROM queue JOIN body USING (name) WHERE list = ?"
        found = islice(self._database.execute(query, (list_name,)), count_max)
        return sorted(f"{self._bucket_names.get(bucket, '')}/{key}" for bucket, key in found)

    def totals(self, lacking_list: str) -> Totals:
        count, size_bytes = self._sum("body")
        lacking, lacking_bytes = self._sum("queue WHERE list = ?", lacking_list)
        return Totals(self._row_count, count - lacking, size_bytes - lacking_bytes, lacking)

    def room_needed(self) -> dict[str, int]:
        """Return about how much a database needs for the index, and for the small bodies."""
        size_max = settings.RS3GW_INLINE_BODY_MAX_BYTES
        return {
            "index_bytes": DATABASE_GROWTH * self._text_bytes,
            "small_body_bytes": self._sum("body WHERE size <= ?", size_max)[1],
            "small_body_max_bytes": size_max,
        }

    def _sum(self, source: str, *values: object) -> tuple[int, int]:
        query = f"SELECT COUNT(*), TOTAL(size) FROM {source}"  # noqa: S608  (our own text)
        count, size_bytes = self._database.execute(query, values).fetchone()
        return count, int(size_bytes)

    def _copy_table(self, table: str, model: tables.Model) -> Iterator[int]:
        columns = self.columns[table] = tables.columns_of(model)
        key = columns.index(model._meta.pk.attname)
        found = tables.read_rows(model)
        if table == VERSIONS:
            found = self._noting_bodies(found)
        # A row stays in its block whatever happens to the others.
        for group, some in groupby(found, lambda values: _group_of(values[key])):
            for number, texts in enumerate(tables.as_json(some, BLOCK_BYTES)):
                text = f"[{','.join(texts)}]".encode()
                block = table, f"{group}.{number}", compress(text)
                self._database.execute("INSERT INTO block VALUES (?, ?, ?)", block)
                self._row_count += len(texts)
                self._text_bytes += len(text)
                yield len(block[2])

    def _noting_bodies(self, versions: Iterator[tuple[Any, ...]]) -> Iterator[tuple[Any, ...]]:
        while batch := list(islice(versions, BATCH_ROWS)):
            named = [dict(zip(self.columns[VERSIONS], one, strict=True)) for one in batch]
            live = (row["headers"].get("encryption") for row in named if row["state"] == "live")
            self.key_arns.update(one["arn"] for one in live if one and "arn" in one)
            self._add_bodies(
                [(*body, row["bucket_id"], row["key"]) for row in named for body in bodies_of(row)]
            )
            self.version_count += len(batch)
            yield from batch

    def _add_bodies(self, found: list[tuple[str, int, int, str]]) -> None:
        self._database.executemany("INSERT OR IGNORE INTO body VALUES (?, ?, ?, ?)", found)


def _group_of(primary_key: object) -> int:
    return primary_key // IDS_PER_BLOCK if isinstance(primary_key, int) else 0


@contextmanager
def empty_snapshot(path: Path) -> Iterator[IndexSnapshot]:
    path.unlink(missing_ok=True)
    try:
        with closing(sqlite3.connect(path)) as database:
            database.executescript(_TABLES)
            yield IndexSnapshot(database)
    finally:
        path.unlink(missing_ok=True)
