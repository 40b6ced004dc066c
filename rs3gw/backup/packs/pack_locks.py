"""Keeps all files of the kept backups locked, in a bucket that locks new objects by default."""

from concurrent.futures import ThreadPoolExecutor
from functools import partial

from rs3gw.backup.destinations import Lock
from rs3gw.backup.packs.inventory import READERS, Inventory
from rs3gw.backup.packs.known_heads import KnownHeads

_DUE = """
SELECT locked_until, name FROM {table} WHERE {test} AND (locked_until, name) > (?, ?)
AND locked_until < ? ORDER BY 1, 2 LIMIT ?
"""


def extend_locks(inventory: Inventory, lock: Lock) -> None:
    """Let all backups of a store be locked for at least as long as `lock`."""
    KnownHeads(inventory).update()
    file, until = inventory.catalog.file, lock.until.timestamp()
    extend = partial(inventory.store.destination.extend_lock, lock=lock)
    with ThreadPoolExecutor(READERS, "backup-locks") as requests:
        for table, test in (("head", "TRUE"), ("file", "needs > 0")):
            query, after = _DUE.format(table=table, test=test), (0, "")
            while due := file.execute(query, (*after, until, READERS)).fetchall():
                inventory.on_read(0)
                names, after = [name for _, name in due], due[-1]
                ends = list(zip(requests.map(extend, names), names, strict=True))
                with file.transaction():
                    file.executemany(f"UPDATE {table} SET locked_until = ? WHERE name = ?", ends)  # noqa: S608
