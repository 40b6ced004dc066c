"""The memory of a backup does not grow with the packs. `BACKUP_PACKS` sets the smaller number."""

import gc
import hashlib
import os
import random
import sqlite3
import threading
import tracemalloc
from contextlib import ExitStack, closing
from datetime import UTC, datetime

import pytest

from rs3gw.backup.core import pack_format
from rs3gw.backup.core.region_format import Head
from rs3gw.backup.packs import body_uses, expiry, index_blocks, packer
from rs3gw.backup.packs.inventory import Inventory
from rs3gw.backup.packs.pack_catalog import open_catalog
from rs3gw.backup.packs.pack_checks import Check
from rs3gw.backup.packs.pack_claims import Claim
from rs3gw.backup.packs.pack_set import PackSet
from rs3gw.backup.packs.pack_store import Store

PACKS = int(os.environ.get("BACKUP_PACKS", "600"))
PIECE_BYTES, PACKS_PER_BODY = 200, 10


class Provider:
    """Keeps its files in SQLite, whose memory Python does not count."""

    def __init__(self):
        self._files, self._lock = sqlite3.connect("", check_same_thread=False), threading.Lock()
        self._run("CREATE TABLE file (name PRIMARY KEY, folder, data)")
        self.close = self._files.close

    def sizes(self, folder="", suffix=""):
        found = self._run("SELECT name, length(data) FROM file WHERE folder = ?", folder)
        return {name: size for name, size in found if name.endswith(suffix)}

    def walk(self, folder, after=""):
        query = "SELECT name, length(data) FROM file WHERE name > ? ORDER BY 1 LIMIT 100"
        while page := self._run(query, max(folder, after)):
            yield from page
            after = page[-1][0]

    def put(self, name, data, **_):
        self._run("INSERT INTO file VALUES (?, ?, ?)", name, name[: name.rfind("/") + 1], data)

    def read(self, name, start=0, end=None):
        yield self._run("SELECT data FROM file WHERE name = ?", name)[0][0][start:end]

    def delete(self, name):
        self._run("DELETE FROM file WHERE name = ?", name)

    def _run(self, query, *values):
        with self._lock:
            return self._files.execute(query, values).fetchall()


@pytest.fixture(autouse=True)
def _tiny_packs(monkeypatch):
    """The smaller backup must fill each batch."""
    monkeypatch.setattr(packer, "PIECES_MAX", 1)
    monkeypatch.setattr(index_blocks, "BLOCK_ROWS", min(PACKS // 3, index_blocks.BLOCK_ROWS))
    monkeypatch.setattr(body_uses, "WANTED_BYTES_PER_STEP", PACKS // 3 * PIECE_BYTES)


def digest_of(number):
    return hashlib.sha256(str(number).encode()).digest()


def back_up(inventory, day, *, new, gone=()):
    check = Check(inventory, files_max=500)
    check.read_packs(5000, ""), check.verdicts()
    name = inventory.store.name_at(datetime(2020, 1, day, tzinfo=UTC))
    with ExitStack() as stack:
        packs, size_bytes = PackSet(inventory, stack, owner="a"), PIECE_BYTES * PACKS_PER_BODY
        if not gone:
            packs.blocks.clear(["bodies"], 0)
        packs.blocks.mark_stale("bodies", gone)
        rows = ((n, f"[{n}]", body_uses.BODY.pack(digest_of(n), size_bytes), None) for n in new)
        list(packs.blocks.add("bodies", rows)), packs.settle()
        for sha256, _ in packs.catalog.uses.wanted():
            for n in range(PACKS_PER_BODY):
                piece = pack_format.Piece(bytes.fromhex(sha256), 1, n, PACKS_PER_BODY, PIECE_BYTES)
                packs.packer.add_piece(packer.Lane.LARGE, piece, bytes(PIECE_BYTES))
        packs.commit(name, packs.finish(Head()))
    list(expiry.delete_expired(inventory, name, lambda names, _: set(names) - {str(name)}))
    Claim(inventory, "a").delete_unused_packs()


def peaks(folder, pack_count):
    """Return those of a first backup, of the next one, and of one by a node without a catalog."""

    def peak_bytes(node, day, **changes):
        with open_catalog(folder / node) as catalog, ExitStack() as stack:
            gc.collect(), tracemalloc.start(), stack.callback(tracemalloc.stop)
            back_up(Inventory(Store(provider, "k" * 64, "0" * 8), catalog), day, **changes)
            return tracemalloc.get_traced_memory()[1]

    ids = range(1, 1 + pack_count // PACKS_PER_BODY)
    with closing(Provider()) as provider:
        return [
            peak_bytes("a", 1, new=ids),
            peak_bytes("a", 2, new=[ids.stop], gone=random.Random(1).sample(ids, 5)),
            peak_bytes("b", 3, new=ids),
        ]


def test_ten_times_the_packs_need_no_more_memory(tmp_path):
    few, many = peaks(tmp_path / "few", PACKS), peaks(tmp_path / "many", 10 * PACKS)
    # Batches and caches still fill at this size. A name for each pack would need twice as much.
    room_bytes = 9 * PACKS * 64
    assert all(more < less + room_bytes for less, more in zip(few, many, strict=True)), (few, many)
