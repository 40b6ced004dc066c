"""Which pack has which piece: a local file that repeats the tables of the packs.

It is a SQLite file of its own, so that a backup neither writes to the node's database nor needs
memory for each body. If it is lost, `Catalog.update` fills it again.
"""

import sqlite3
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager, suppress
from functools import partial
from pathlib import Path

from rs3gw.backup.core.backup_format import BackupError, DamagedFile
from rs3gw.backup.core.pack_format import PIECE_BYTES, Piece, Place, whole_copies
from rs3gw.backup.packs.pack_store import Store

READERS = 16
LOCK_SECONDS_MAX = 30.0
_TABLES = """
CREATE TABLE IF NOT EXISTS pack (id INTEGER PRIMARY KEY, name TEXT UNIQUE, size, smallest_body);
CREATE TABLE IF NOT EXISTS piece (
    digest, copy, number, total, size, pack INTEGER, start, PRIMARY KEY (digest, pack, start)
) WITHOUT ROWID;
CREATE TABLE IF NOT EXISTS lock (name PRIMARY KEY, until) WITHOUT ROWID;
"""
_PLACES = (
    "SELECT name, start, digest, copy, number, total, piece.size "
    "FROM piece JOIN pack ON pack.id = piece.pack"
)
# The size of a pack of which only some pieces are left, so that no file matches it.
_DAMAGED = -1


class Catalog:
    def __init__(self, database: sqlite3.Connection) -> None:
        self._database = database

    def sizes(self) -> dict[str, int]:
        """Return the size that each known pack should have."""
        return dict(self._database.execute("SELECT name, size FROM pack"))

    def packs_with_bodies_up_to(self, size_bytes: int) -> set[str]:
        query = "SELECT name FROM pack WHERE smallest_body <= ?"
        return {name for (name,) in self._database.execute(query, (size_bytes,))}

    def copies(self, sha256: str, without: Collection[str] = ()) -> list[list[Place]]:
        """Return the whole copies of a body, the newest first, `without` some packs."""
        places = self._places("digest", bytes.fromhex(sha256))
        return whole_copies(one for one in places if one.pack not in without)

    def whole_among(self, packs: Mapping[str, int]) -> set[str]:
        """Return the packs that have the right size, and no known damage."""
        return {name for name, _ in self.sizes().items() & packs.items()}

    def add(self, tables: Iterable[Sequence[Place]]) -> None:
        with self._database:
            for places in tables:
                self._insert(places[0].pack, places[-1].end, places)

    def forget(self, packs: Collection[str]) -> None:
        with self._database:
            self._delete(packs)

    def update(
        self, store: Store, packs: Mapping[str, int], between: Callable[[], None] = lambda: None
    ) -> set[str]:
        """Let it have these packs only; return those with the right size and an intact table."""
        known = self.sizes().keys()
        self.forget(known - packs.keys())
        new = sorted(packs.keys() - known)
        with ThreadPoolExecutor(READERS, "backup-tables") as readers:
            for start in range(0, len(new), READERS):
                between()
                tables = readers.map(partial(_intact_table, store), new[start : start + READERS])
                self.add(list(filter(None, tables)))
        return self.whole_among(packs)

    def check(self, store: Store, pack: str) -> None:
        """Read a pack, and let it have only the pieces that are intact."""
        try:
            pieces = [(place, data is not None) for place, data in store.read_pack(pack)]
        except DamagedFile:
            # Its table is lost there, but perhaps not here.
            self.record_damage(pack, store.intact_among(pack, self._places("name", pack)))
            return
        intact = [place for place, is_intact in pieces if is_intact]
        known = self._database.execute("SELECT size FROM pack WHERE name = ?", (pack,)).fetchone()
        if len(intact) < len(pieces):
            self.record_damage(pack, intact)
        elif known != (intact[-1].end,):
            self.forget([pack] if known else [])
            self.add([intact])

    def record_damage(self, pack: str, intact: Sequence[Place]) -> None:
        with self._database:
            self._delete([pack])
            self._insert(pack, _DAMAGED, intact)

    def locked_until(self, moment: float) -> set[str]:
        """Return the files that are known to be locked for so long, and forget the others."""
        with self._database as database:
            database.execute("DELETE FROM lock WHERE until < ?", (moment,))
        return {name for (name,) in database.execute("SELECT name FROM lock")}

    def record_locks(self, ends: Iterable[tuple[str, float]]) -> None:
        with self._database as database:
            database.executemany("INSERT OR REPLACE INTO lock VALUES (?, ?)", ends)

    def _places(self, column: str, value: object) -> list[Place]:
        rows = self._database.execute(f"{_PLACES} WHERE {column} = ?", (value,))
        return [Place(row[0], row[1], Piece._make(row[2:])) for row in rows]

    def _insert(self, name: str, size_bytes: int, places: Sequence[Place]) -> None:
        whole = (one.piece.size_bytes for one in places if one.piece.total == 1)
        facts = name, size_bytes, min(whole, default=PIECE_BYTES + 1)
        pack = self._database.execute("INSERT INTO pack VALUES (NULL, ?, ?, ?)", facts).lastrowid
        rows = [(*one.piece, pack, one.offset) for one in places]
        self._database.executemany("INSERT INTO piece VALUES (?, ?, ?, ?, ?, ?, ?)", rows)

    def _delete(self, packs: Collection[str]) -> None:
        if packs:
            self._database.executemany("DELETE FROM pack WHERE name = ?", [(one,) for one in packs])
            self._database.execute("DELETE FROM piece WHERE pack NOT IN (SELECT id FROM pack)")


def _intact_table(store: Store, pack: str) -> list[Place]:
    with suppress(DamagedFile):
        return store.read_table(pack)
    return []


@contextmanager
def open_catalog(path: Path) -> Iterator[Catalog]:
    """Open or create a catalog; raises `BackupError`, after which a damaged one is gone."""
    try:
        path.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
        with closing(sqlite3.connect(path, timeout=LOCK_SECONDS_MAX)) as database:
            database.executescript(_TABLES)
            yield Catalog(database)
    except sqlite3.DatabaseError as error:
        if not isinstance(error, sqlite3.OperationalError):
            path.unlink(missing_ok=True)
        raise BackupError(f"{path.parent} cannot be used: {error}. Check its disk.") from None
