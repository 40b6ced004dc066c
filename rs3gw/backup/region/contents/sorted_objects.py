"""Sorts the objects of a backup by key, in a local file: the backup has them unsorted."""

import hashlib
import json
import sqlite3
from collections import Counter
from collections.abc import Iterator
from contextlib import contextmanager
from typing import NamedTuple

from rs3gw.backup.core.region_format import Row, bodies_of
from rs3gw.backup.region.contents import cache_files
from rs3gw.backup.region.contents.backed_up_index import BackedUpIndex
from rs3gw.common import clock

USUAL_ROW_BYTES = 250
# Keys are stored as UTF-8, which never has this byte.
_AFTER_ALL = b"\xff"
_TABLES = """
PRAGMA cache_size = -32000;
CREATE TABLE IF NOT EXISTS block (number INTEGER PRIMARY KEY);
CREATE TABLE IF NOT EXISTS total (bucket, objects, size);
CREATE TABLE IF NOT EXISTS object (bucket, key, facts);
CREATE INDEX IF NOT EXISTS by_key ON object (bucket, key);
"""
_NEXT = (
    "SELECT key, facts FROM object WHERE bucket = ? AND key >= ? AND key < ? ORDER BY key LIMIT 1"
)


class Facts(NamedTuple):
    size_bytes: int
    last_modified: str
    bodies: list[str]
    encryption: dict[str, str]


class SortedObjects:
    def __init__(self, index: BackedUpIndex, database: sqlite3.Connection) -> None:
        self._index, self._database = index, database

    def fill(self) -> int:
        """Read the next blocks for a moment; return the percentage that is read."""
        blocks = self._index.version_blocks
        deadline = clock.monotonic() + cache_files.STEP_SECONDS
        while (number := self._blocks_read()) < len(blocks):
            self._add(number, list(self._index.objects(blocks[number])))
            if clock.monotonic() >= deadline:
                return 100 * (number + 1) // len(blocks)
        return 100

    def totals(self) -> dict[int, tuple[int, int]]:
        """Return the number of objects and their size, by the ID of the bucket."""
        query = "SELECT bucket, SUM(objects), SUM(size) FROM total GROUP BY bucket"
        return {row[0]: row[1:] for row in self._database.execute(query)}

    def walk(
        self, bucket_id: int, prefix: str, after: str, *, recursive: bool
    ) -> Iterator[tuple[str, Facts | None]]:
        """Yield keys with their facts, and folders with None. Each costs one look-up."""
        start, end = max(prefix, after).encode(), prefix.encode() + _AFTER_ALL
        while row := self._database.execute(_NEXT, (bucket_id, start, end)).fetchone():
            name = row[0].decode()
            if recursive or (slash := name.find("/", len(prefix))) < 0:
                facts, start = Facts(*json.loads(row[1])), row[0] + b"\0"
            else:
                name, facts = name[: slash + 1], None
                start = name.encode() + _AFTER_ALL
            if name > after:
                yield name, facts

    def _blocks_read(self) -> int:
        return int(self._database.execute("SELECT COUNT(*) FROM block").fetchone()[0])

    def _add(self, number: int, rows: list[Row]) -> None:
        objects = [(row["bucket_id"], row["key"].encode(), json.dumps(_facts(row))) for row in rows]
        counts, sizes = Counter(row["bucket_id"] for row in rows), Counter[int]()
        for row in rows:
            sizes[row["bucket_id"]] += row["size_bytes"]
        with self._database as database:
            # Another request may have been faster.
            if database.execute("INSERT OR IGNORE INTO block VALUES (?)", (number,)).rowcount:
                database.executemany("INSERT INTO object VALUES (?, ?, ?)", objects)
                totals = [(bucket, count, sizes[bucket]) for bucket, count in counts.items()]
                database.executemany("INSERT INTO total VALUES (?, ?, ?)", totals)


def _facts(row: Row) -> Facts:
    bodies, encryption = [name for name, _ in bodies_of(row)], row["headers"].get("encryption", {})
    return Facts(row["size_bytes"], row["last_modified"], bodies, encryption)


@contextmanager
def open_sorted(index: BackedUpIndex) -> Iterator[SortedObjects]:
    name = hashlib.sha256(
        "".join(one.identity for one in index.version_blocks).encode()
    ).hexdigest()
    expected_bytes = USUAL_ROW_BYTES * index.index.version_count
    with cache_files.open_cache(name[:32], _TABLES, expected_bytes) as database:
        yield SortedObjects(index, database)
