"""Counts the references of the next backup to each body, and so knows which packs it needs.

The count of a body is on the pieces of one copy. Until it has such a copy, the body is *wanted*.
"""

import sqlite3
import struct
from collections import Counter, defaultdict
from collections.abc import Collection, Iterable, Iterator, Sequence
from itertools import groupby
from operator import itemgetter
from typing import Any, NamedTuple

from rs3gw.backup.core import stream_batches
from rs3gw.backup.core.pack_format import PIECE_OVERHEAD_BYTES, Piece, PieceRow, Place, whole_copies
from rs3gw.backup.packs.catalog_file import CatalogFile

# The hash and the size of a body.
BODY = struct.Struct(">32sq")
# They are sorted in memory.
REFERENCES_PER_STEP = 250_000
REFERENCES_PER_NOTE = 4096
WANTED_PER_STEP = 2000
# A step has the places of all their pieces in memory.
WANTED_BYTES_PER_STEP = 16 * 2**30
_ADD_UP = "ON CONFLICT (digest) DO UPDATE SET refs = refs + excluded.refs"
_ADD_REFERENCES = f"""
INSERT OR FAIL INTO wanted (digest, size, refs) SELECT *, {{change}} FROM ({{{{rows}}}}) WHERE TRUE
{_ADD_UP}, size = MAX(size, excluded.size)
"""  # noqa: S608  (our own text)
_WANT = f"INSERT INTO wanted (digest, size, refs) VALUES (?, ?, ?) {_ADD_UP}"  # noqa: S608
_END_OF_STEP = (
    "SELECT MAX(digest), TOTAL(size) "
    "FROM (SELECT digest, size FROM wanted WHERE digest > ? ORDER BY 1 LIMIT ?)"
)
# One row for all: Python's driver gives up the interpreter's lock for each row.
_WANTED_JOINED = """
SELECT MAX(digest), group_concat(hex(digest)), group_concat(size) FROM (
    SELECT digest, size FROM wanted WHERE digest > ? AND size BETWEEN ? AND ? AND NOT is_block
    ORDER BY digest LIMIT ?
)
"""
_PIECE = "p.digest, p.pack, p.start, p.copy, p.number, p.total, p.size, p.refs"
_OF_WANTED = f"""
SELECT {_PIECE}, w.refs FROM wanted w CROSS JOIN piece p ON p.digest = w.digest
WHERE w.digest > ? AND w.digest <= ? ORDER BY w.digest
"""  # noqa: S608
_WITH_PIECE_IN = f"""
SELECT {_PIECE}, 0 FROM piece p WHERE refs > 0
AND digest IN (SELECT digest FROM piece WHERE pack = ? AND refs > 0) ORDER BY digest
"""  # noqa: S608


class Amounts(NamedTuple):
    """Of the bodies in use that have a copy, and of their packs."""

    bodies: int = 0
    body_bytes: int = 0
    small_bytes: int = 0
    pack_bytes: int = 0


class _Stored(NamedTuple):
    digest: bytes
    pack_id: int
    offset: int
    copy: int
    number: int
    total: int
    size_bytes: int
    refs: int
    change: int


class BodyUses:
    def __init__(self, file: CatalogFile) -> None:
        self._file = file

    def clear(self, small_bytes_max: int) -> None:
        self._file.empty("body_reference", "wanted", "unlisted")
        self._file.execute("UPDATE piece SET refs = 0 WHERE refs <> 0")
        self._file.execute("UPDATE pack SET used = 0")
        self._file.set_fact("amounts", Amounts())
        self._file.set_fact("small_bytes_max", small_bytes_max)

    def refer(self, bodies: bytes, change: int) -> None:
        """Note a reference more or fewer to each `BODY`; `settle` counts them."""
        step = REFERENCES_PER_NOTE * BODY.size
        notes = ((bodies[at : at + step], change) for at in range(0, len(bodies), step))
        self._file.executemany("INSERT INTO body_reference VALUES (?, ?)", notes)

    def settle(self, avoided: Collection[str]) -> Iterator[None]:
        """Count the references, and give wanted bodies the copies that exist; yield often."""
        file, after = self._file, b""
        while file.value("SELECT 1 FROM body_reference"):
            with file.transaction():
                self._add_references()
            yield
        while last := self._end_of_step(after, WANTED_PER_STEP):
            with file.transaction():
                self._settle_range(after, last, avoided)
            after = last
            yield

    def count_new_pack(self, pack_id: int, pieces: Sequence[PieceRow]) -> None:
        """Call this for a pack whose pieces were inserted with the counts of wanted bodies."""
        taken = "FROM piece WHERE pack = ? AND refs > 0"
        query = f"DELETE FROM wanted WHERE digest IN (SELECT digest {taken})"  # noqa: S608
        if self._file.execute(query, (pack_id,)).rowcount == len(pieces):
            sizes = list(Counter(map(itemgetter(-1), pieces)).items())
        else:
            query = f"SELECT size, COUNT(*) {taken} GROUP BY size"
            sizes = self._file.execute(query, (pack_id,)).fetchall()
        self._count((pack_id, 0, 1, size_bytes, count) for size_bytes, count in sizes)

    def release(self, pack: str) -> None:
        """Let the bodies that use a pack be wanted again."""
        file = self._file
        if pack_id := file.value("SELECT id FROM pack WHERE name = ? AND used > 0", pack):
            with file.transaction():
                bodies = list(_by_body(file.execute(_WITH_PIECE_IN, (pack_id,))))
                for pieces in bodies:
                    size_bytes = sum({one.number: one.size_bytes for one in pieces}.values())
                    file.execute(_WANT, (pieces[0].digest, size_bytes, pieces[0].refs))
                self._set_refs([(one, 0) for pieces in bodies for one in pieces])

    def wanted(self, low_bytes: int = 0, high_bytes: int = 2**62) -> Iterator[tuple[str, int]]:
        """Yield hash and size of the objects' bodies with such a size that no pack has."""
        after = b""
        while True:
            bounds = after, low_bytes, high_bytes, WANTED_PER_STEP
            after, names, sizes = self._file.execute(_WANTED_JOINED, bounds).fetchone()
            if after is None:
                return
            yield from sorted(
                zip(names.lower().split(","), map(int, sizes.split(",")), strict=True)
            )

    def wanted_amount(self, high_bytes: int = 2**62) -> tuple[int, int]:
        """Return how many those are, and their size."""
        query = "SELECT COUNT(*), TOTAL(size) FROM wanted WHERE size <= ? AND NOT is_block"
        count, size_bytes = self._file.execute(query, (high_bytes,)).fetchone()
        return count, int(size_bytes)

    def amounts(self) -> Amounts:
        return Amounts(*self._file.fact("amounts", ()))

    def mostly_unused_packs(self) -> Iterator[str]:
        query = "SELECT name FROM pack INDEXED BY pack_mostly_unused WHERE name > ?"
        return self._file.column(f"{query} AND used > 0 AND 2 * used - size < 0", "")

    def emptiest_packs(self, count_max: int) -> list[tuple[str, int, int]]:
        """Return name, used bytes and size of the packs worth compacting, the least used first.

        A pack counts if more than a tenth of it, and more than 64 KiB, are unused.
        """
        query = (
            "SELECT name, used, size FROM pack WHERE used > 0 "
            "AND size - used > MAX(size / 10, 65536) ORDER BY used LIMIT ?"
        )
        return self._file.execute(query, (count_max,)).fetchall()

    def unused_bytes(self) -> int:
        """Return how many bytes in the kept backups' packs the next backup does not need."""
        query = (
            "SELECT TOTAL(pack.size - used) FROM pack JOIN file USING (name) "
            "WHERE needs > 0 AND is_whole"
        )
        return int(self._file.value(query))

    def used_offsets(self, pack: str) -> set[int]:
        query = "SELECT start FROM piece JOIN pack ON id = pack WHERE name = ? AND refs > 0"
        return {offset for (offset,) in self._file.execute(query, (pack,))}

    def used_packs(self) -> Iterator[str]:
        return self._file.column("SELECT name FROM pack WHERE name > ? AND used > 0", "")

    def _add_references(self) -> None:
        """Move the oldest ones to `wanted` by hash, so that each of its pages is written once."""
        file, by_change = self._file, defaultdict[int, list[bytes]](list)
        oldest = "SELECT rowid, bodies, change FROM body_reference ORDER BY 1 LIMIT 1"
        while sum(map(len, by_change.values())) < REFERENCES_PER_STEP and (
            note := file.execute(oldest).fetchone()
        ):
            note_id, bodies, change = note
            by_change[change] += [
                bodies[n : n + BODY.size] for n in range(0, len(bodies), BODY.size)
            ]
            file.execute("DELETE FROM body_reference WHERE rowid = ?", (note_id,))
        for change, some in by_change.items():
            some.sort()
            for batch in stream_batches.by_count(some, REFERENCES_PER_NOTE):
                sizes = [size_bytes for _, size_bytes in map(BODY.unpack, batch)]
                digests = [one[:32] for one in batch]
                file.with_hashes(_ADD_REFERENCES.format(change=change), digests, sizes)

    def _end_of_step(self, after: bytes, count: int) -> bytes | None:
        last, size_bytes = self._file.execute(_END_OF_STEP, (after, count)).fetchone()
        is_too_large = count > 1 and size_bytes > WANTED_BYTES_PER_STEP
        return self._end_of_step(after, count // 2) if is_too_large else last

    def _settle_range(self, after: bytes, last: bytes, avoided: Collection[str]) -> None:
        file, within = self._file, "FROM wanted WHERE digest > ? AND digest <= ?"
        file.execute(f"DELETE {within} AND refs = 0", (after, last))
        counts = [
            (one, one.refs + one.change)
            for pieces in _by_body(file.execute(_OF_WANTED, (after, last)))
            for one in [one for one in pieces if one.refs] or self._usable_copy(pieces, avoided)
        ]
        self._set_refs(counts)
        file.executemany("DELETE FROM wanted WHERE digest = ?", [one[:1] for one, _ in counts])
        if any(n < 0 for _, n in counts) or file.value(
            f"SELECT 1 {within} AND refs < 0", after, last
        ):
            raise sqlite3.IntegrityError("its counts of references are wrong")

    def _usable_copy(self, pieces: Sequence[_Stored], avoided: Collection[str]) -> list[_Stored]:
        query = "SELECT name FROM pack JOIN file USING (name) WHERE id = ? AND is_whole"
        usable = {
            Place(pack, one.offset, Piece(one.digest, *one[3:7])): one
            for one in pieces
            if (pack := self._file.value(query, one.pack_id)) and pack not in avoided
        }
        return [usable[place] for copy in whole_copies(usable)[:1] for place in copy]

    def _set_refs(self, counts: Sequence[tuple[_Stored, int]]) -> None:
        query = "UPDATE piece SET refs = ? WHERE digest = ? AND pack = ? AND start = ?"
        self._file.executemany(query, [(refs, *one[:3]) for one, refs in counts])
        self._count(
            (one.pack_id, one.number, one.total, one.size_bytes, bool(refs) - bool(one.refs))
            for one, refs in counts
        )

    def _count(self, pieces: Iterable[tuple[int, int, int, int, int]]) -> None:
        """Update the totals of used bytes and bodies for pieces that came into or went out of use.

        Each item has a piece's pack, its number, the body's total of pieces, its size, and the
        change: 1 if the piece is now in use, -1 if it no longer is, and otherwise 0.
        """
        bodies, body_bytes, small_bytes, pack_bytes = before = self.amounts()
        used, small_bytes_max = Counter[int](), self._file.fact("small_bytes_max", 0)
        for pack_id, number, total, size_bytes, more in pieces:
            used[pack_id] += more * (size_bytes + PIECE_OVERHEAD_BYTES)
            if number == 0:
                bodies += more
            body_bytes += more * size_bytes
            if total == 1 and size_bytes <= small_bytes_max:
                small_bytes += more * size_bytes
        pack_bytes += sum(map(self._change_use, used, used.values(), strict=True))
        if (amounts := Amounts(bodies, body_bytes, small_bytes, pack_bytes)) != before:
            self._file.set_fact("amounts", amounts)

    def _change_use(self, pack_id: int, change_bytes: int) -> int:
        """Return what that adds to the size of all packs in use."""
        file = self._file
        used, size = file.execute("SELECT used, size FROM pack WHERE id = ?", (pack_id,)).fetchone()
        file.execute("UPDATE pack SET used = ? WHERE id = ?", (used + change_bytes, pack_id))
        if sign := bool(used + change_bytes) - bool(used):
            file.execute("INSERT OR IGNORE INTO unlisted VALUES (?)", (pack_id,))
        return int(sign * size)


def _by_body(rows: Iterable[Any]) -> Iterator[list[_Stored]]:
    return (list(map(_Stored._make, some)) for _, some in groupby(rows, itemgetter(0)))
