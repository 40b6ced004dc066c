"""Brings a catalog up to date with the files at its destination."""

import math
from collections.abc import Callable, Iterable
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from itertools import chain

from rs3gw.backup.core import stream_batches
from rs3gw.backup.core.backup_format import BackupError, DamagedFile
from rs3gw.backup.core.pack_format import Place
from rs3gw.backup.packs.catalog_file import PAGE_ROWS
from rs3gw.backup.packs.pack_catalog import Catalog
from rs3gw.backup.packs.pack_store import Store

READERS = 16
_AFTER_ALL = "\U0010ffff"


class Inventory:
    """A store with its catalog. It only reads at the destination.

    Attributes:
        on_read: Called often, with the bytes that were read; it may raise to stop.
    """

    def __init__(
        self, store: Store, catalog: Catalog, on_read: Callable[[int], None] = lambda _: None
    ) -> None:
        self.store, self.catalog, self.on_read = store, catalog, on_read

    def list_files(self, count_max: float = math.inf) -> None:
        """List the next files in turn. A new catalog, or any loss, has all of them listed."""
        after = self.catalog.file.fact("listed_through")
        if after is None or count_max == math.inf or self._list(after, count_max):
            self.catalog.file.set_fact("listed_through", None)
            self._list("", math.inf)

    def look_for(self, names: Iterable[str]) -> None:
        """Find the present sizes of these files, which must be sorted."""
        for sizes in stream_batches.by_count(self.store.sizes_of(names), PAGE_ROWS):
            self.on_read(0)
            self.catalog.set_sizes(sizes)

    def look_for_doubtful(self) -> None:
        self.look_for(one.name for one in self.catalog.in_doubt())

    def read_tables(self, packs: Iterable[str]) -> None:
        """Read those that the catalog lacks."""
        new = (pack for pack in packs if not self.catalog.state(pack).is_known)
        with ThreadPoolExecutor(READERS, "backup-tables") as readers:
            for some in stream_batches.by_count(new, READERS):
                self.on_read(0)
                for places in filter(None, readers.map(self._intact_table, some)):
                    self.catalog.add(places)
                    self.on_read(places[0].offset)

    def read_pack(self, pack: str) -> None:
        """Read all of a pack, and let the catalog have only the pieces that are intact."""
        try:
            stored = self.store.read_stored(pack)
        except BackupError:
            # This raises if the whole destination fails. One file must not stop all backups.
            self.store.heads()
            stored = b""
        cipher, catalog = self.store.cipher(pack), self.catalog
        if (fingerprint := cipher.fingerprint(stored)) != catalog.fingerprint(pack):
            try:
                places, has_table = cipher.open_table(stored), True
            except DamagedFile:
                # Its table is lost there, but perhaps not here.
                places, has_table = catalog.places_in(pack), False
            intact = cipher.intact_among(places, stored)
            if not has_table or len(intact) < len(places):
                catalog.record_damage(pack, intact)
            else:
                if not catalog.state(pack).is_whole:
                    catalog.add(places)
                catalog.set_fingerprint(pack, fingerprint)
        self.on_read(len(stored))

    def _list(self, after: str, count_max: float) -> bool:
        """Return whether a needed pack was lost."""
        count, has_loss = 0, False
        for page in chain(stream_batches.by_count(self.store.walk(after), PAGE_ROWS), [[]]):
            self.on_read(0)
            last = page[-1][0] if page else _AFTER_ALL
            if self._compare(dict(page), after, last):
                has_loss = True
                self.catalog.file.set_fact("listed_through", None)
            count, after = count + len(page), last if page else ""
            if count >= count_max:
                break
        self.catalog.file.set_fact("listed_through", after)
        return has_loss

    def _compare(self, there: dict[str, int], after: str, last: str) -> bool:
        query = "SELECT name, size, needs * is_whole FROM file WHERE name > ? AND name <= ?"
        has_loss = False
        for page in self.catalog.file.pages(query, after, last):
            has_loss |= any(was_good and size != there.get(name) for name, size, was_good in page)
            self.catalog.set_sizes((name, None) for name, *_ in page if name not in there)
        self.catalog.set_sizes(there.items())
        return has_loss

    def _intact_table(self, pack: str) -> list[Place]:
        with suppress(DamagedFile):
            return self.store.read_table(pack)
        return []
