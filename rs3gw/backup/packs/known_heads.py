"""Keeps in the catalog what each head says and which packs it needs, so that it is read once.

Backups share their lists of packs, and each drops other rows of them. A pack is needed while any
backup has not dropped it. The packs that a head names itself count as one more list.
"""

import hashlib
import json
from collections.abc import Callable, Collection, Iterable, Iterator
from contextlib import suppress
from dataclasses import replace
from functools import partial, reduce
from operator import and_

from rs3gw.backup.core import row_bits
from rs3gw.backup.core.backup_format import DamagedBackup, DamagedFile
from rs3gw.backup.core.region_format import IMPORTING, Block, Head, HeadName, newest_first
from rs3gw.backup.packs import pack_reads
from rs3gw.backup.packs.inventory import Inventory
from rs3gw.common import clock, json_codec

# The fields of a manifest that are cached in a head's outline. The other fields have secrets.
OUTLINED = ("node_id", "nodes", "absent_nodes", "lacking", "key_arns", IMPORTING)
# This query returns no stamp for a head whose cached outline lacks the field `IMPORTING`. The head
# then looks changed, so `update` reads the head again and rebuilds the outline.
_KNOWN_HEADS = "SELECT name, CASE WHEN instr(outline, ?) THEN stamp END, size FROM head"
_CHANGE_NEEDS = """
INSERT INTO file (name, needs) SELECT name, ? FROM listed WHERE list = ? AND position = ?
ON CONFLICT (name) DO UPDATE SET needs = needs + excluded.needs
"""


class KnownHeads:
    def __init__(self, inventory: Inventory) -> None:
        self._inventory, self._store = inventory, inventory.store
        self._file = inventory.catalog.file

    def update(self, expected: Iterable[HeadName] = ()) -> list[HeadName]:
        """Know exactly the heads that are listed or expected; return those that do not open."""
        sizes, damaged = dict.fromkeys(expected, 0) | self._store.head_sizes(), []
        rows = self._file.execute(_KNOWN_HEADS, (json.dumps(IMPORTING),))
        known = {row[0]: row[1:] for row in rows}
        for name, size_bytes in sorted(sizes.items()):
            self._inventory.on_read(0)
            try:
                # Another node may have mended it.
                if (found := (self._store.stamp_of(name), size_bytes)) != known.get(str(name)):
                    self._learn(name, *found)
                known.pop(str(name), None)
            except DamagedFile, DamagedBackup:
                damaged.append(name)
        for gone in known:
            self._forget(gone)
        self._count_needs()
        return damaged

    def read_again(self, bytes_max: float) -> int:
        """Read heads in turn, so that the next `update` finds damaged ones; return their size."""
        file, read_bytes = self._file, 0
        for text, size_bytes in file.execute(
            "SELECT name, size FROM head ORDER BY turn"
        ).fetchall():
            if read_bytes >= bytes_max:
                break
            read_bytes += size_bytes
            if not all(map(self._store.is_head_intact, HeadName.among([text]))):
                self._forget(text)
            query = "UPDATE head SET turn = (SELECT MAX(turn) + 1 FROM head) WHERE name = ?"
            file.execute(query, (text,))
            self._inventory.on_read(size_bytes)
        return read_bytes

    def outlines(self) -> Iterator[tuple[HeadName, Head]]:
        """Yield the heads without index, packs and secrets, the newest first."""
        names = HeadName.among(self._file.column("SELECT name FROM head WHERE name > ?", ""))
        for name in newest_first(names, clock.utcnow()):
            text = self._file.value("SELECT outline FROM head WHERE name = ?", str(name))
            yield name, json_codec.decode(Head, json.loads(text))

    def needs_any(self, name: HeadName, packs: Collection[str]) -> bool:
        query = (
            "SELECT position, dropped FROM listed CROSS JOIN head_list USING (list) "
            "WHERE name = ? AND head = ?"
        )
        return any(
            not row_bits.from_text(dropped) >> position & 1
            for pack in packs
            for position, dropped in self._file.execute(query, (pack, str(name))).fetchall()
        )

    def _learn(self, name: HeadName, stamp: bytes, size_bytes: int) -> None:
        head = self._with_imports(self._store.read_head(name))
        own = hashlib.sha256(" ".join(head.packs).encode()).hexdigest()
        lists = [(self._list_id(own, lambda: head.packs), "")]
        self._inventory.read_tables(head.packs if head.pack_lists else ())
        lists += [
            (self._list_id(block.sha256, partial(self._read_list, block)), block.dropped)
            for block in head.pack_lists
        ]
        manifest = {field: head.manifest[field] for field in head.manifest.keys() & OUTLINED}
        outline = json.dumps(json_codec.encode(Head(manifest=manifest, totals=head.totals)))
        with self._file.transaction():
            self._forget(str(name))
            query = (
                "INSERT INTO head (name, stamp, size, outline, turn) "
                "SELECT ?, ?, ?, ?, IFNULL(MAX(turn), 0) + 1 FROM head"
            )
            self._file.execute(query, (str(name), stamp, size_bytes, outline))
            rows = [(str(name), *one) for one in lists]
            self._file.executemany("INSERT INTO head_list VALUES (?, ?, ?)", rows)

    def _with_imports(self, head: Head) -> Head:
        """Return a head whose manifest names the unfinished imports, reading its index if needed.

        Only a head from a release before 0.6.0 lacks that field. If its index is damaged, the head
        is returned unchanged, because the check of the backups reports the damage.
        """
        if IMPORTING not in head.manifest:
            self._inventory.read_tables(head.packs)
            read = pack_reads.body_reader(self._store, self._inventory.catalog)
            with suppress(DamagedBackup):
                return pack_reads.with_imports(read, head)
        return head

    def _read_list(self, block: Block) -> list[str]:
        self._inventory.on_read(block.base.size_bytes)
        read = pack_reads.body_reader(self._store, self._inventory.catalog)
        return pack_reads.listed_packs(read, replace(block, dropped=""))

    def _list_id(self, name: str, read: Callable[[], list[str]]) -> int:
        file = self._file
        if not (list_id := file.value("SELECT id FROM list WHERE name = ?", name)):
            packs = read()
            with file.transaction():
                query = "INSERT INTO list (name, length) VALUES (?, ?)"
                list_id = file.execute(query, (name, len(packs))).lastrowid
                rows = ((list_id, *one) for one in enumerate(packs))
                file.executemany("INSERT INTO listed VALUES (?, ?, ?)", rows)
        return int(list_id or 0)

    def _forget(self, name: str) -> None:
        with self._file.transaction():
            self._file.execute("DELETE FROM head WHERE name = ?", (name,))
            self._file.execute("DELETE FROM damage WHERE head = ?", (name,))
            query = "DELETE FROM head_list WHERE list IN (SELECT id FROM list) AND head = ?"
            self._file.execute(query, (name,))
            self._file.set_fact("heads_have_changed", value=True)

    def _count_needs(self) -> None:
        if self._file.fact("heads_have_changed"):
            with self._file.transaction():
                for page in self._file.pages("SELECT id, length, needed FROM list WHERE id > ?", 0):
                    for list_id, length, needed in page:
                        self._count_list(list_id, length, row_bits.from_text(needed))
                self._file.set_fact("heads_have_changed", value=False)

    def _count_list(self, list_id: int, length: int, before: int) -> None:
        file, every = self._file, (1 << length) - 1
        found = file.execute("SELECT DISTINCT dropped FROM head_list WHERE list = ?", (list_id,))
        drops = [row_bits.from_text(text) for (text,) in found]
        needed = every & ~reduce(and_, drops, every)
        for sign, bits in ((1, needed & ~before), (-1, before & ~needed)):
            file.executemany(_CHANGE_NEEDS, ((sign, list_id, n) for n in row_bits.positions(bits)))
        if not drops:
            file.execute("DELETE FROM listed WHERE list = ?", (list_id,))
            file.execute("DELETE FROM list WHERE id = ?", (list_id,))
        elif needed != before:
            query = "UPDATE list SET needed = ? WHERE id = ?"
            file.execute(query, (row_bits.to_text(needed), list_id))
