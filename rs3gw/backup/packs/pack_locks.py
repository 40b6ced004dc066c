"""Keeps all files of the kept backups locked, in a bucket that locks new objects by default."""

from concurrent.futures import ThreadPoolExecutor
from functools import partial
from itertools import chain

from rs3gw.backup.core import stream_batches
from rs3gw.backup.destinations import Lock
from rs3gw.backup.packs.inventory import READERS, Inventory
from rs3gw.backup.packs.known_heads import KnownHeads

_DUE = (
    "SELECT name FROM head LEFT JOIN lock USING (name) WHERE name > ? AND until IS NULL",
    "SELECT name FROM file WHERE name > ? AND needs > 0 "
    "AND NOT EXISTS (SELECT 1 FROM lock WHERE lock.name = +file.name)",
)


def extend_locks(inventory: Inventory, lock: Lock) -> None:
    """Let all backups of a store be locked for at least as long as `lock`."""
    KnownHeads(inventory).update()
    file, destination = inventory.catalog.file, inventory.store.destination
    file.execute("DELETE FROM lock WHERE until < ?", (lock.until.timestamp(),))
    due = chain.from_iterable(file.column(query, "") for query in _DUE)
    with ThreadPoolExecutor(READERS, "backup-locks") as requests:
        for some in stream_batches.by_count(due, READERS):
            inventory.on_read(0)
            ends = list(requests.map(partial(destination.extend_lock, lock=lock), some))
            with file.transaction():
                file.executemany("REPLACE INTO lock VALUES (?, ?)", zip(some, ends, strict=True))
