"""Which packs a store has, and which of them has which piece, as far as this node has seen."""

from collections.abc import Collection, Iterable, Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import NamedTuple

from rs3gw.backup.core.pack_format import PIECE_BYTES, Piece, Place, Table, whole_copies
from rs3gw.backup.packs.body_uses import BodyUses
from rs3gw.backup.packs.catalog_file import CatalogFile, open_file

_PLACES = (
    "SELECT name, start, digest, copy, number, total, piece.size "
    "FROM piece JOIN pack ON pack.id = piece.pack"
)
_STATES = (
    "SELECT name, file.size, needs > 0, is_whole, pack.id IS NOT NULL, IFNULL(used, 0) > 0 "
    "FROM file {index} LEFT JOIN pack USING (name)"
)
# The bodies that are one piece; a value has its offset above its size.
_INSERT_WHOLE = """
INSERT OR FAIL INTO piece SELECT hash, 0, 0, 1, value & 0xffffffff, {pack_id},
value >> 32, {refs} FROM ({{rows}})
"""
_REFS_IF_WANTED = "IFNULL((SELECT refs FROM wanted WHERE digest = hash AND refs > 0), 0)"
_SET_SIZE = """
INSERT INTO file (name, size, is_whole)
VALUES (?1, ?2, EXISTS (SELECT 1 FROM pack WHERE name = ?1 AND size = ?2))
ON CONFLICT (name) DO UPDATE SET size = ?2, is_whole = excluded.is_whole
WHERE size IS NOT ?2 OR is_whole <> excluded.is_whole
"""
# The size of a pack of which only some pieces are left, so that no file matches it.
_DAMAGED = -1


class FileState(NamedTuple):
    """A pack, or what an interrupted write has left of one.

    Attributes:
        size_bytes: None if it is not there.
        is_needed: A kept backup names it.
        is_whole: It has the size that its table says, and no known damage.
        is_known: Its table was read, or found damaged.
        is_used: The next backup would name it.
    """

    name: str
    size_bytes: int | None = None
    is_needed: bool = False
    is_whole: bool = False
    is_known: bool = False
    is_used: bool = False


class Catalog:
    def __init__(self, file: CatalogFile) -> None:
        self.file, self.uses = file, BodyUses(file)

    def copies(self, sha256: str, without: Collection[str] = ()) -> list[list[Place]]:
        """Return the whole copies of a body, the newest first, `without` some packs."""
        places = self._places("digest", bytes.fromhex(sha256))
        return whole_copies(one for one in places if one.pack not in without)

    def places_in(self, pack: str) -> list[Place]:
        return self._places("name", pack)

    def has_body_up_to(self, pack: str, size_bytes: int) -> bool:
        query = "SELECT 1 FROM pack WHERE name = ? AND smallest_body <= ?"
        return bool(self.file.value(query, pack, size_bytes))

    def state(self, name: str) -> FileState:
        query = f"{_STATES.format(index='')} WHERE name = ?"
        return FileState(*self.file.execute(query, (name,)).fetchone() or (name,))

    def in_doubt(self) -> Iterator[FileState]:
        """Yield the files that are not whole, or that another node may delete, by name."""
        query = _STATES.format(index="INDEXED BY file_in_doubt")
        for page in self.file.pages(f"{query} WHERE name > ? AND needs * is_whole = 0", ""):
            yield from map(FileState._make, page)

    def count_before(self, name: str, count_max: int) -> int:
        query = "SELECT COUNT(*) FROM (SELECT 1 FROM file WHERE name < ? LIMIT ?)"
        return int(self.file.value(query, name, count_max))

    def set_sizes(self, sizes: Iterable[tuple[str, int | None]]) -> None:
        with self.file.transaction():
            self.file.executemany(_SET_SIZE, sizes)

    def add(self, places: Sequence[Place]) -> None:
        """Record the table of a pack that was found."""
        self._replace(places[0].pack, places[-1].end, places)

    def add_written(self, table: Table, fingerprint: bytes) -> None:
        """Record a new pack. The wanted bodies that are one piece of it use it at once."""
        with self.file.transaction():
            self.uses.count_new_pack(self._insert(table, _REFS_IF_WANTED), table.pieces)
            self.set_sizes([(table.pack, table.size_bytes)])
            self.set_fingerprint(table.pack, fingerprint)

    def record_damage(self, pack: str, intact: Sequence[Place]) -> None:
        self._replace(pack, _DAMAGED, intact)

    def fingerprint(self, pack: str) -> bytes | None:
        """Return what the pack had when all its pieces were last found intact."""
        return self.file.value("SELECT fingerprint FROM pack WHERE name = ?", pack) or None

    def set_fingerprint(self, pack: str, fingerprint: bytes) -> None:
        self.file.execute("UPDATE pack SET fingerprint = ? WHERE name = ?", (fingerprint, pack))

    def forget(self, pack: str) -> None:
        """Call this for a pack that is gone."""
        with self.file.transaction():
            self._delete(pack)
            self.set_sizes([(pack, None)])
            self.file.execute("DELETE FROM file WHERE name = ? AND needs = 0", (pack,))

    def _places(self, column: str, value: object) -> list[Place]:
        rows = self.file.execute(f"{_PLACES} WHERE {column} = ?", (value,))
        return [Place(row[0], row[1], Piece._make(row[2:])) for row in rows]

    def _replace(self, name: str, size_bytes: int, places: Sequence[Place]) -> None:
        with self.file.transaction():
            self._delete(name)
            pieces, offsets = [one.piece for one in places], [one.offset for one in places]
            self._insert(Table(name, size_bytes, pieces, offsets), refs="0")
            self.set_sizes([(name, self.state(name).size_bytes)])

    def _insert(self, table: Table, refs: str) -> int:
        digests, sizes, values, others = [], [], [], []
        for piece, offset in zip(table.pieces, table.offsets, strict=True):
            digest, _, _, total, size_bytes = piece
            if total == 1:
                digests.append(digest)
                sizes.append(size_bytes)
                values.append(offset << 32 | size_bytes)
            else:
                others.append((piece, offset))
        facts = table.pack, table.size_bytes, min(sizes, default=PIECE_BYTES + 1)
        query = "INSERT INTO pack (name, size, smallest_body) VALUES (?, ?, ?)"
        pack_id = self.file.execute(query, facts).lastrowid or 0
        self.file.with_hashes(_INSERT_WHOLE.format(pack_id=pack_id, refs=refs), digests, values)
        rows = [(*piece, pack_id, offset, 0) for piece, offset in others]
        self.file.with_rows("INSERT INTO piece {rows}", rows)
        return pack_id

    def _delete(self, pack: str) -> None:
        if pack_id := self.file.value("SELECT id FROM pack WHERE name = ?", pack):
            self.uses.release(pack)
            self.file.execute("DELETE FROM piece WHERE pack = ?", (pack_id,))
            self.file.execute("DELETE FROM pack WHERE id = ?", (pack_id,))


@contextmanager
def open_catalog(path: Path) -> Iterator[Catalog]:
    """Open or create a catalog; raises `BackupError`, after which a damaged one is gone."""
    with open_file(path) as file:
        yield Catalog(file)
