"""A region's backup at its destination, as commands read it."""

import math
import shutil
import tempfile
from collections.abc import Callable, Collection, Iterator
from contextlib import suppress
from functools import partial
from itertools import chain, islice
from pathlib import Path

from django.conf import settings
from django.db import connection

from rs3gw.backup import services
from rs3gw.backup.core.backup_format import BackupError, Consumer, DamagedBackup, Totals
from rs3gw.backup.core.region_format import IMPORTING, HeadName
from rs3gw.backup.packs import pack_reads
from rs3gw.backup.packs.inventory import Inventory
from rs3gw.backup.packs.pack_catalog import Catalog, open_catalog
from rs3gw.backup.packs.pack_store import PACK_SUFFIX, Store
from rs3gw.backup.region import index_sample
from rs3gw.common import clock, database
from rs3gw.common.connection_errors import printable
from rs3gw.common.units import format_bytes
from rs3gw.storage import rows
from rs3gw.storage.disks import body_references, disk_reserve

NAMES_SHOWN = 20
# SQLite writes a transaction twice, first to its log.
RESTORE_GROWTH = 2


class RegionBackup:
    def __init__(self, store: Store, name: HeadName) -> None:
        self.store, self.name, self.head = store, name, store.read_head(name)

    def keep_sample(self, row_count: int) -> None:
        self.head = index_sample.of(self.head, row_count, self.name.made_at)

    def find_imports(self) -> None:
        """Add the unfinished imports to the manifest of a backup that was stored before 0.6.0.

        A damaged index raises no error here, because the check or the restore reports it.
        """
        if IMPORTING in self.head.manifest:
            return
        with (
            tempfile.TemporaryDirectory() as folder,
            open_catalog(Path(folder, "packs")) as catalog,
            suppress(DamagedBackup),
        ):
            Inventory(self.store, catalog).read_tables(self.head.packs)
            read = pack_reads.body_reader(self.store, catalog)
            self.head = pack_reads.with_imports(read, self.head)

    def verify(self) -> services.Summary:
        """Read every pack, and look for each body that the index names."""
        with (
            tempfile.TemporaryDirectory() as folder,
            open_catalog(Path(folder, "packs")) as catalog,
        ):
            self._find_packs(catalog)
            packs = chain.from_iterable(self._packs(catalog))
            damaged = {pack for pack in packs if not self.store.is_intact(pack)}
            self._refuse_damage(catalog, damaged)
            summary = services.summarize(partial(self._read_index, catalog), Consumer())
            if not self.head.totals.damaged and (lost := next(self._lost(catalog, ()), "")):
                raise BackupError(f"No pack of the backup has {lost}. Use another backup.")
        return summary

    def restore(self, catalog_path: Path, *, is_replacing: bool, allows_damage: bool) -> None:
        """Restore the index and the small bodies. The others stay in the backup."""
        read = partial(self.load, catalog_path=catalog_path, allows_damage=allows_damage)
        services.restore_from(read, is_replacing=is_replacing)

    def load(
        self,
        consumer: Consumer,
        *,
        catalog_path: Path,
        allows_damage: bool,
        after_index: Callable[[], None] = lambda: None,
        may_fill: bool = False,
    ) -> Totals:
        """Pass the backup's rows to `consumer`, and then store the small bodies in the database.

        Args:
            catalog_path: Where to keep the file that lists the contents of the packs.
            allows_damage: Whether to go on although some packs are damaged or missing.
            after_index: Is called after the rows, and before the small bodies.
            may_fill: Whether to try even if the index may not fit, or may take the disk's reserve.
                A node whose other drives are full has no better place.
        """
        # A node that only shows a backup reads small bodies from there too.
        has_small_bodies = not settings.RS3GW_STAY_UNCONFIRMED
        with open_catalog(catalog_path) as catalog:
            if not may_fill:
                self._require_space(has_small_bodies=has_small_bodies)
            if damaged := self._find_packs(catalog):
                # The packs of other backups may have what is lost.
                others = (name for name, _ in self.store.walk() if name.endswith(PACK_SUFFIX))
                Inventory(self.store, catalog).read_tables(others)
                damaged = self._find_packs(catalog)
            self._refuse_damage(catalog, () if allows_damage else damaged)
            totals = self._read_index(catalog, consumer)
            after_index()
            if has_small_bodies:
                damaged = self._store_small_bodies(catalog)
                self._refuse_damage(catalog, () if allows_damage else damaged)
        return totals

    def _packs(self, catalog: Catalog) -> Iterator[list[str]]:
        """Yield its packs in batches. The catalog must have the first for the others."""
        yield self.head.packs
        for block in self.head.pack_lists:
            yield pack_reads.listed_packs(pack_reads.body_reader(self.store, catalog), block)

    def _packs_or_all(self, catalog: Catalog) -> Iterator[str]:
        try:
            yield from chain.from_iterable(self._packs(catalog))
        except DamagedBackup:
            yield from (name for name, _ in self.store.walk())

    def _find_packs(self, catalog: Catalog) -> set[str]:
        """Put its packs into the catalog; return those that are missing or known to be damaged."""
        inventory, damaged = Inventory(self.store, catalog), set()
        try:
            for packs in self._packs(catalog):
                inventory.look_for(sorted(packs))
                inventory.read_tables(packs)
                for one in map(catalog.state, packs):
                    # A person may have put it back.
                    if one.size_bytes and one.is_known and not one.is_whole:
                        inventory.read_pack(one.name)
                for one in map(catalog.state, packs):
                    is_deleted = one.size_bytes is None and one.is_known
                    if not one.is_whole and not (
                        is_deleted and self.store.is_behind_marker(one.name)
                    ):
                        damaged.add(one.name)
                        if is_deleted:
                            catalog.forget(one.name)
        except DamagedBackup:
            if not damaged:
                raise
        return damaged

    def _read_index(self, catalog: Catalog, consumer: Consumer) -> Totals:
        index, read = self.head.index, pack_reads.body_reader(self.store, catalog)
        consumer.on_manifest(self.head.manifest)
        for block in index.blocks:
            found = pack_reads.read_block(read, block)
            consumer.on_rows(block.table, index.columns[block.table], found)
        return self.head.totals

    def _store_small_bodies(self, catalog: Catalog) -> set[str]:
        """Return the packs in which some of them are damaged."""
        size_max, now, damaged = self.head.manifest["small_body_max_bytes"], clock.utcnow(), set()
        packs = self._packs_or_all(catalog)
        for pack in (one for one in packs if catalog.has_body_up_to(one, size_max)):
            small = {
                place.piece.digest.hex(): data
                for place, data in self.store.read_pack(pack)
                if place.piece.total == 1 and place.piece.size_bytes <= size_max
            }
            needed = list(filter(body_references.is_referenced, small))
            intact = [(name, small[name], now) for name in needed if small[name]]
            database.execute_many(rows.INSERT_INLINE, intact)
            if len(intact) < len(needed):
                damaged.add(pack)
        return damaged

    def _require_space(self, *, has_small_bodies: bool) -> None:
        manifest, folder = self.head.manifest, settings.RS3GW_DATA_DIR
        size_bytes = manifest["index_bytes"]
        if has_small_bodies:
            size_bytes += manifest["small_body_bytes"]
        disk = shutil.disk_usage(folder)
        needed = RESTORE_GROWTH * size_bytes + disk_reserve.reserve_bytes(disk.total)
        if connection.vendor == "sqlite" and disk.free < needed:
            raise BackupError(
                f"The index needs {format_bytes(needed)} in {folder}, where "
                f"{format_bytes(disk.free)} are free. Make room, or use a larger disk."
            )

    def _refuse_damage(self, catalog: Catalog, packs: Collection[str]) -> None:
        if not packs:
            return
        lines = [f"Packs of {self.name} that are missing or damaged: {len(packs):,}."]
        lines += [f"  {name}" for name in sorted(packs)[:NAMES_SHOWN]]
        lost = self._lost(catalog, set(packs))
        try:
            first = [f"  {name}" for name in islice(lost, NAMES_SHOWN)]
            lines += [f"Versions that may be lost: {len(first) + sum(1 for _ in lost):,}.", *first]
            lines.append("Put the packs back, or restore all the rest with --allow-damage.")
        except BackupError as error:
            lines.append(error.message)
        raise BackupError("\n".join(lines))

    def _lost(self, catalog: Catalog, damaged: Collection[str]) -> Iterator[str]:
        read = pack_reads.body_reader(self.store, catalog)
        size_max = self.head.manifest.get("packed_body_max_bytes", math.inf)
        for name, bodies in pack_reads.versions(read, self.head):
            if not all(catalog.copies(one, damaged) for one, size in bodies if size <= size_max):
                yield printable(name)
