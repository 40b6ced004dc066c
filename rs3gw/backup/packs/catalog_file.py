"""The SQLite file in which a node keeps what it knows of one store.

With it, a backup needs no memory for each body or pack, and goes on after a restart. All of it can
be found again from the destination and the node's database.
"""

import json
import sqlite3
from collections.abc import Iterable, Iterator, Sequence
from contextlib import closing, contextmanager
from itertools import chain
from pathlib import Path
from typing import Any

from rs3gw.backup.core import stream_batches
from rs3gw.backup.core.backup_format import BackupError

VERSION = 3
LOCK_SECONDS_MAX = 30.0
PAGE_ROWS = 500
ROWS_PER_STATEMENT = 128
# Hashes scatter the changes, so that each one writes a page of its own: small pages are cheaper.
_OPTIONS = """
PRAGMA page_size = 1024;
PRAGMA synchronous = NORMAL;
PRAGMA cache_size = -8000;
PRAGMA temp_store = MEMORY;
PRAGMA secure_delete = OFF;
PRAGMA wal_autocheckpoint = 64000;
"""
# Stored up to bb614e83: only the first two tables.
_TABLES = """
CREATE TABLE IF NOT EXISTS pack (id INTEGER PRIMARY KEY, name TEXT UNIQUE, size, smallest_body);
CREATE TABLE IF NOT EXISTS piece (
    digest, copy, number, total, size, pack INTEGER, start, PRIMARY KEY (digest, pack, start)
) WITHOUT ROWID;
CREATE TABLE fact (name PRIMARY KEY, value) WITHOUT ROWID;

-- pack_catalog. A file's size is as last listed, and NULL if it was not there.
ALTER TABLE pack ADD COLUMN fingerprint;
CREATE INDEX piece_of_pack ON piece (pack);
CREATE TABLE file (name TEXT PRIMARY KEY, size, needs DEFAULT 0, is_whole DEFAULT 0) WITHOUT ROWID;
CREATE INDEX file_in_doubt ON file (name) WHERE needs * is_whole = 0;
CREATE INDEX file_in_turn ON file (substr(name, -29));
INSERT INTO file (name) SELECT name FROM pack;

-- known_heads
CREATE TABLE head (name PRIMARY KEY, stamp, size, outline, turn DEFAULT 0);
CREATE TABLE list (id INTEGER PRIMARY KEY, name UNIQUE, length, needed DEFAULT '');
CREATE TABLE head_list (head, list INTEGER, dropped, PRIMARY KEY (list, head)) WITHOUT ROWID;
CREATE TABLE listed (list INTEGER, position, name TEXT, PRIMARY KEY (list, position)) WITHOUT ROWID;
CREATE INDEX listed_name ON listed (name);

-- pack_locks
ALTER TABLE head ADD COLUMN locked_until DEFAULT 0;
ALTER TABLE file ADD COLUMN locked_until DEFAULT 0;
CREATE INDEX file_by_lock ON file (locked_until, name) WHERE needs > 0;

-- known_damage
CREATE TABLE damage (head PRIMARY KEY, record);

-- body_uses
ALTER TABLE piece ADD COLUMN refs DEFAULT 0;
ALTER TABLE pack ADD COLUMN used DEFAULT 0;
CREATE INDEX pack_mostly_unused ON pack (name) WHERE used > 0 AND 2 * used - size < 0;
CREATE TABLE body_reference (bodies, change);
CREATE TABLE wanted (digest PRIMARY KEY, size, refs, is_block DEFAULT 0) WITHOUT ROWID;
CREATE TABLE unlisted (pack INTEGER PRIMARY KEY);

-- index_blocks
CREATE TABLE block (
    id INTEGER PRIMARY KEY AUTOINCREMENT, part, first, second, size, text_size, length, live,
    dropped DEFAULT ''
);
CREATE INDEX block_of_part ON block (part);
CREATE TABLE block_keys (block INTEGER PRIMARY KEY, keys);
CREATE TABLE unsent (block INTEGER PRIMARY KEY, data);
CREATE TABLE row (key INTEGER PRIMARY KEY, block INTEGER, position, bodies, arn);
CREATE TABLE stale (key INTEGER PRIMARY KEY);
CREATE TABLE arn (name PRIMARY KEY, refs) WITHOUT ROWID;
"""


class CatalogFile(sqlite3.Connection):
    def value(self, query: str, *values: object) -> Any:
        """Return the first column of the first row, or None."""
        row = self.execute(query, values).fetchone()
        return row and row[0]

    def pages(self, query: str, after: object, *values: object) -> Iterator[list[Any]]:
        """Yield rows by their first column, which the query compares with its first parameter.

        The file may be changed between two pages.
        """
        query = f"{query} ORDER BY 1 LIMIT {PAGE_ROWS}"
        while page := self.execute(query, (after, *values)).fetchall():
            after = page[-1][0]
            yield page

    def column(self, query: str, after: object, *values: object) -> Iterator[Any]:
        return (row[0] for page in self.pages(query, after, *values) for row in page)

    def with_rows(self, statement: str, rows: Iterable[Sequence[object]]) -> None:
        """Run a statement in which `{rows}` is a table of rows.

        `executemany` gives up Python's lock for each row, which is slow beside busy threads.
        """
        for some in stream_batches.by_count(rows, ROWS_PER_STATEMENT):
            marks = ",".join([f"({','.join('?' * len(some[0]))})"] * len(some))
            self.execute(statement.format(rows=f"VALUES {marks}"), list(chain.from_iterable(some)))

    def with_hashes(self, statement: str, digests: Iterable[bytes], numbers: list[int]) -> None:
        """Like `with_rows`, but faster, for rows of a `hash` and a `value`."""
        rows = "SELECT substr(?, 32 * key + 1, 32) AS hash, value FROM json_each(?)"
        self.execute(statement.format(rows=rows), (b"".join(digests), json.dumps(numbers)))

    def fact(self, name: str, default: Any = None) -> Any:
        text = self.value("SELECT value FROM fact WHERE name = ?", name)
        return default if text is None else json.loads(text)

    def set_fact(self, name: str, value: object) -> None:
        with self.transaction():
            self.execute("REPLACE INTO fact VALUES (?, ?)", (name, json.dumps(value)))

    def empty(self, *tables: str) -> None:
        for table in tables:
            self.execute(f"DELETE FROM {table}")  # noqa: S608  (our own text)

    def erase(self, delete: str, *values: object) -> None:
        """Delete rows that may have secrets, and overwrite their pages."""
        self.execute("PRAGMA secure_delete = ON")
        self.execute(delete, values)
        self.execute("PRAGMA secure_delete = OFF")

    @contextmanager
    def transaction(self) -> Iterator[None]:
        """Within another one, it is a part of that."""
        if self.in_transaction:
            yield
            return
        with self:
            self.execute("BEGIN IMMEDIATE")
            yield


@contextmanager
def open_file(path: Path) -> Iterator[CatalogFile]:
    """Open or create it; raises `BackupError`, after which a damaged one is gone."""
    try:
        path.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
        with closing(CatalogFile(path, timeout=LOCK_SECONDS_MAX, isolation_level=None)) as file:
            file.executescript(_OPTIONS)
            if not file.value("PRAGMA user_version"):
                _create_tables(file)
            if file.value("PRAGMA user_version") != VERSION:
                raise sqlite3.DatabaseError("another release has written its catalog")
            yield file
    except sqlite3.DatabaseError as error:
        if not isinstance(error, sqlite3.OperationalError):
            delete(path)
        raise BackupError(f"{path.parent} cannot be used: {error}. Check its disk.") from None


def delete(path: Path) -> None:
    for ending in ("", "-wal", "-shm"):
        path.with_name(path.name + ending).unlink(missing_ok=True)


def _create_tables(file: CatalogFile) -> None:
    file.execute("PRAGMA journal_mode = WAL")
    with file.transaction():
        # Another process may have been faster.
        if not file.value("PRAGMA user_version"):
            for statement in _TABLES.split(";"):
                file.execute(statement)
            file.execute(f"PRAGMA user_version = {VERSION}")
