"""Keeps all files of the kept backups locked, in a bucket that locks new objects by default."""

from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from functools import partial

from rs3gw.backup.destinations import Lock
from rs3gw.backup.packs.pack_catalog import READERS, Catalog
from rs3gw.backup.packs.pack_store import Store


def extend_locks(store: Store, catalog: Catalog, lock: Lock, between: Callable[[], None]) -> None:
    """Let all backups of a store be locked for at least as long as `lock`."""
    needed = {file for name, head in store.intact_heads() for file in (str(name), *head.packs)}
    due = sorted(needed - catalog.locked_until(lock.until.timestamp()))
    with ThreadPoolExecutor(READERS, "backup-locks") as requests:
        for start in range(0, len(due), READERS):
            between()
            some = due[start : start + READERS]
            ends = requests.map(partial(store.destination.extend_lock, lock=lock), some)
            catalog.record_locks(list(zip(some, ends, strict=True)))
