"""The blocks of rows that the next backup will name, and which row is in which of them.

A block never changes. A row that changes is dropped from its block, and is *stale* until it is in
a new one. So the work is the same wherever the changed rows are.
"""

import hashlib
from array import array
from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator, Sequence
from itertools import chain

from rs3gw.backup.core import block_merging, row_bits, stream_batches
from rs3gw.backup.core.region_format import PACKS, Block, Twins, compress, decompress, twin_bodies
from rs3gw.backup.packs.body_uses import BODY
from rs3gw.backup.packs.catalog_file import PAGE_ROWS
from rs3gw.backup.packs.pack_catalog import Catalog

BLOCK_ROWS = 4096
BLOCK_BYTES = 4 * 2**20
# A row's ID, its JSON, each `BODY` that it needs, and its encryption key if that has a name.
IndexRow = tuple[int, str, bytes, str | None]
# A row's key has the number of its table above so many bits of its ID.
_ID_BITS = 52
ID_MAX = 2**_ID_BITS - 1
_ROWS = "SELECT key, block, position, bodies, arn FROM row"
_COUNT_ARN = "INSERT INTO arn VALUES (?1, ?2) ON CONFLICT (name) DO UPDATE SET refs = refs + ?2"


class IndexBlocks:
    def __init__(self, catalog: Catalog) -> None:
        self._file, self._uses = catalog.file, catalog.uses
        self._tables: list[str] = self._file.fact("tables", [PACKS])

    def clear(self, tables: Iterable[str], small_bytes_max: int) -> None:
        """Begin again with no rows. The packs stay, and their bodies will be used again."""
        self._tables = [PACKS, *tables]
        with self._file.transaction():
            self.forget_sent()
            self._file.empty("block", "block_keys", "row", "stale", "arn")
            self._file.set_fact("tables", self._tables)
            self._uses.clear(small_bytes_max)

    def mark_stale(self, table: str, ids: Iterable[int]) -> None:
        base = self._base(table)
        self._mark_stale(sorted({base + one for one in ids}))

    def drop_after(self, table: str, last_id: int) -> None:
        """Forget the rows with greater IDs, stale or not."""
        span = self._base(table) + last_id, self._base(table) + ID_MAX
        with self._file.transaction():
            for rows in self._file.pages(f"{_ROWS} WHERE key > ? AND key <= ?", *span):
                self._drop(rows)
            self._file.execute("DELETE FROM stale WHERE key > ? AND key <= ?", span)

    def merge_sparse(self, table: str, new_rows: int) -> None:
        """Let some blocks that are less than half full be written with the stale and new rows."""
        base, count = self._base(table), "SELECT COUNT(*) FROM stale WHERE key BETWEEN ? AND ?"
        if changed_rows := new_rows + self._file.value(count, base, base + ID_MAX):
            sparse = self._file.execute(
                "SELECT live, id FROM block "
                "WHERE part = ? AND 2 * live < ? AND 2 * text_size * live < ? * length",
                (self._tables.index(table), BLOCK_ROWS, BLOCK_BYTES),
            )
            for block_id in block_merging.to_merge(sparse, changed_rows, BLOCK_ROWS):
                self._dissolve(block_id)

    def dissolve_lost(self) -> None:
        """Let the rows of the blocks that have lost a twin be stale."""
        if self._file.value("SELECT 1 FROM wanted"):
            query = (
                "SELECT id FROM block WHERE id > ? AND id NOT IN (SELECT block FROM unsent) "
                "AND EXISTS (SELECT 1 FROM wanted WHERE digest IN (first, second))"
            )
            for block_id in self._file.column(query, 0):
                self._dissolve(block_id)

    def stale_ids(self, table: str) -> Iterator[list[int]]:
        base, query = self._base(table), "SELECT key FROM stale WHERE key > ? AND key <= ?"
        for page in self._file.pages(query, base, base + ID_MAX):
            yield [key - base for (key,) in page]

    def add(self, table: str, rows: Iterable[IndexRow]) -> Iterator[tuple[int, int]]:
        """Take all stale rows that still exist, and new ones, by ID.

        Yields:
            The last ID and the size of each new block.
        """
        base, done = self._base(table), "DELETE FROM stale WHERE key BETWEEN ? AND ?"
        for some in stream_batches.by_size(rows, lambda row: len(row[1]), BLOCK_BYTES, BLOCK_ROWS):
            with self._file.transaction():
                size_bytes = self._add_block(table, some)
                self._file.execute(done, (base, base + some[-1][0]))
            yield some[-1][0], size_bytes
        self._file.execute(done, (base, base + ID_MAX))

    def mark_wanted_twins(self) -> None:
        """Tell them from the bodies of objects."""
        self._file.execute("UPDATE wanted SET is_block = 0 WHERE is_block")
        self._file.execute(
            "UPDATE wanted SET is_block = 1 WHERE digest IN ("
            "SELECT first FROM unsent CROSS JOIN block ON id = block UNION ALL "
            "SELECT second FROM unsent CROSS JOIN block ON id = block)"
        )

    def unsent_twins(self) -> Iterator[tuple[int, str, bytes]]:
        """Yield the number, the hash and the bytes of each twin that no pack has."""
        query = "SELECT data, first, second FROM unsent JOIN block ON id = block WHERE id = ?"
        seen = set()
        for block_id in self._file.column("SELECT block FROM unsent WHERE block > ?", 0):
            data, *digests = self._file.execute(query, (block_id,)).fetchone()
            for number, body in enumerate(twin_bodies(data)):
                is_wanted = self._file.value(
                    "SELECT 1 FROM wanted WHERE digest = ?", digests[number]
                )
                if is_wanted and digests[number] not in seen:
                    seen.add(digests[number])
                    yield number, digests[number].hex(), body

    def forget_sent(self) -> None:
        self._file.erase("DELETE FROM unsent")

    def blocks(self) -> Iterator[Block]:
        query = "SELECT part, first, second, size, dropped FROM block ORDER BY part, id"
        for part, first, second, size_bytes, dropped in self._file.execute(query):
            twins = Twins((first.hex(), second.hex()), size_bytes)
            yield Block(table=self._tables[part], sha256=first.hex(), base=twins, dropped=dropped)

    def sizes(self) -> dict[str, tuple[int, int]]:
        """Return the rows of each of the node's tables, and about the size of their JSON."""
        query = "SELECT part, SUM(live), SUM(text_size * live / length) FROM block WHERE part > 0"
        return {self._tables[row[0]]: row[1:] for row in self._file.execute(f"{query} GROUP BY 1")}

    def key_arns(self) -> list[str]:
        return list(self._file.column("SELECT name FROM arn WHERE name > ? AND refs > 0", ""))

    def _base(self, table: str) -> int:
        return self._tables.index(table) << _ID_BITS

    def _add_block(self, table: str, rows: Sequence[IndexRow]) -> int:
        ids, texts, bodies, arns = zip(*rows, strict=True)
        file, base, text = self._file, self._base(table), f"[{','.join(texts)}]".encode()
        data, keys = compress(text), array("q", [base + one for one in ids])
        digests = [hashlib.sha256(body).digest() for body in twin_bodies(data)]
        facts = self._tables.index(table), *digests, len(data) + 1, len(text), len(rows), len(rows)
        block_id = file.execute(
            "INSERT INTO block VALUES (NULL, ?, ?, ?, ?, ?, ?, ?, '')", facts
        ).lastrowid
        file.execute("INSERT INTO unsent VALUES (?, ?)", (block_id, data))
        file.execute("INSERT INTO block_keys VALUES (?, ?)", (block_id, compress(keys.tobytes())))
        places = zip(keys, [block_id] * len(rows), range(len(rows)), bodies, arns, strict=True)
        file.with_rows("REPLACE INTO row {rows}", places)
        self._uses.refer(b"".join(BODY.pack(digest, len(data) + 1) for digest in digests), 1)
        self._refer(bodies, arns, 1)
        return len(data)

    def _refer(self, bodies: Iterable[bytes], arns: Iterable[str | None], change: int) -> None:
        self._uses.refer(b"".join(bodies), change)
        counts = Counter(filter(None, arns)).items()
        self._file.executemany(_COUNT_ARN, [(arn, change * count) for arn, count in counts])

    def _mark_stale(self, keys: Sequence[int]) -> None:
        file = self._file
        with file.transaction():
            file.executemany("INSERT OR IGNORE INTO stale VALUES (?)", zip(keys, strict=True))
            pages = (
                file.execute(f"{_ROWS} WHERE key IN ({','.join('?' * len(some))})", some)
                for some in stream_batches.by_count(keys, PAGE_ROWS)
            )
            self._drop(chain.from_iterable(pages))

    def _drop(self, rows: Iterable[tuple[int, int, int, bytes, str | None]]) -> None:
        """A dropped row stays in `row` as long as its block: deleting it would write a page."""
        by_block, dropped = defaultdict(list), []
        for row in rows:
            by_block[row[1]].append(row)
        for block_id, some in by_block.items():
            query = "SELECT dropped, live FROM block WHERE id = ?"
            text, live = self._file.execute(query, (block_id,)).fetchone()
            bits = row_bits.from_text(text)
            new = [row for row in some if not bits >> row[2] & 1]
            dropped += new
            if len(new) == live:
                self._delete(block_id)
            elif new:
                text = row_bits.to_text(bits + sum(1 << row[2] for row in new))
                query = "UPDATE block SET dropped = ?, live = ? WHERE id = ?"
                self._file.execute(query, (text, live - len(new), block_id))
        self._refer((row[3] for row in dropped), (row[4] for row in dropped), -1)

    def _dissolve(self, block_id: int) -> None:
        dropped = self._file.value("SELECT dropped FROM block WHERE id = ?", block_id)
        self._mark_stale(row_bits.without(self._keys(block_id), row_bits.from_text(dropped)))

    def _keys(self, block_id: int) -> Sequence[int]:
        query = "SELECT keys FROM block_keys WHERE block = ?"
        return array("q", decompress(self._file.value(query, block_id)))

    def _delete(self, block_id: int) -> None:
        file, query = self._file, "SELECT size, first, second FROM block WHERE id = ?"
        size_bytes, *digests = file.execute(query, (block_id,)).fetchone()
        self._uses.refer(b"".join(BODY.pack(digest, size_bytes) for digest in digests), -1)
        rows = [(key, block_id) for key in self._keys(block_id)]
        file.executemany("DELETE FROM row WHERE key = ? AND block = ?", rows)
        file.execute("DELETE FROM block_keys WHERE block = ?", (block_id,))
        file.erase("DELETE FROM unsent WHERE block = ?", block_id)
        file.execute("DELETE FROM block WHERE id = ?", (block_id,))
