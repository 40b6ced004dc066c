"""Writes and erases the backup on one disk: a store like a region's, with one head."""

import math
from collections.abc import Collection
from contextlib import ExitStack
from pathlib import Path

from django.conf import settings

from rs3gw.backup import services
from rs3gw.backup.core.region_format import Head, HeadName, Index, pack_folder
from rs3gw.backup.destinations import UNFINISHED, Destination
from rs3gw.backup.disk_layout import ENDED, STORE_ID
from rs3gw.backup.journal import segments, writing
from rs3gw.backup.journal.journal_link import JournalLink
from rs3gw.backup.on_disks import index_changes, recovered_takeover
from rs3gw.backup.on_disks.disk_destination import DiskDestination
from rs3gw.backup.on_disks.inline_rows import INLINE_BYTES_MAX, InlineRows
from rs3gw.backup.packs import catalog_file
from rs3gw.backup.packs.inventory import Inventory
from rs3gw.backup.packs.pack_catalog import open_catalog
from rs3gw.backup.packs.pack_checks import Check
from rs3gw.backup.packs.pack_set import PackSet
from rs3gw.backup.packs.pack_store import PACK_SUFFIX, Store
from rs3gw.backup.region import body_sending, head_facts
from rs3gw.backup.region.index_copy import IndexCopy
from rs3gw.backup_status import index_copies
from rs3gw.bodies.errors import TransferInterrupted
from rs3gw.common import clock, stopping
from rs3gw.storage.core.disk_states import Disk, DiskUse
from rs3gw.storage.disks import blind_periods, collector_lock, disk_list

# Each backup checks so much of the older files, in turn, and writes again what they have lost.
CHECKED_FILES, CHECKED_BYTES = 500, 2**18


class CopyRun:
    """One backup to one disk. The last one stays whole until this one is durable.

    Args:
        seconds_max: If it has not come to its snapshot by then, it raises `TransferInterrupted`.
            The next run goes on from there.
    """

    def __init__(self, disk: Disk, seconds_max: float) -> None:
        self._disk, self._seconds_max, self._ends_at = disk, seconds_max, math.inf
        self._store = Store(DiskDestination(disk), index_copies.key(), STORE_ID)
        self._older_journal: list[str] = []

    def write(self, serial: int, copy_count: int, *, is_first: bool) -> int:
        """Return the position at which the journal continues it.

        Args:
            copy_count: How many disks have the journal.
        """
        store, place = self._store, self._store.destination
        name = store.name_at(clock.from_ms(1000 * serial))
        place.prepare()
        path = _catalogs() / f"{self._disk.id}-{store.key_id}.sqlite3"
        with open_catalog(path) as catalog, ExitStack() as stack:
            inventory = Inventory(store, catalog, self._go_on)
            if is_first:
                self._read_earlier_packs(inventory)
            check = Check(inventory, files_max=CHECKED_FILES)
            check.read_packs(CHECKED_BYTES, "")
            check.verdicts()
            packs = PackSet(inventory, stack, owner="node")
            head = self._fill(packs, copy_count)
            packs.commit(name, head)
            older = {str(one) for one in store.heads() if one != name}
            for file in place.sizes():
                if file in older or file.endswith(UNFINISHED):
                    place.delete(file)
            packs.claim.delete_unused_packs()
        return JournalLink.of(head.manifest).after

    def delete_older_journal(self) -> None:
        for file in self._older_journal:
            self._store.destination.delete(file)

    def _read_earlier_packs(self, inventory: Inventory) -> None:
        """A disk that was away or recovered from may have damaged ones, which must not be used."""
        self._ends_at = clock.monotonic() + self._seconds_max
        inventory.list_files()
        for pack, _ in self._store.walk():
            if pack.endswith(PACK_SUFFIX) and not inventory.catalog.fingerprint(pack):
                inventory.read_pack(pack)
        self._ends_at = math.inf

    def _fill(self, packs: PackSet, copy_count: int) -> Head:
        index = IndexCopy(packs, index_changes.follower(self._disk.id), clock.sleep, InlineRows)
        self._ends_at = clock.monotonic() + self._seconds_max
        index.prepare()
        packs.settle()
        body_sending.send_wanted(packs)
        self._ends_at = math.inf
        manifest = _manifest()
        self._older_journal = _journal_files(self._store.destination, self._store.key_id)
        after = writing.cut(self._disk)
        _catch_up(packs, index)
        if packs.catalog.uses.wanted_amount()[0]:
            # A small body may have been deleted right after the snapshot.
            with collector_lock.pause_collection():
                _catch_up(packs, index)
        link = JournalLink(
            after=after,
            until=writing.position_on(self._disk, after),
            copy_count=copy_count,
            working_disks=[one.id for one in disk_list.all_disks() if one.is_working],
            blind_periods=blind_periods.open_periods(),
        )
        manifest |= link.as_manifest()
        head = packs.finish(Head(manifest=manifest, index=Index(columns=index.columns)))
        head = head_facts.added_to(head, packs)
        head.manifest["small_body_max_bytes"] = INLINE_BYTES_MAX
        return head

    def _go_on(self, _read_bytes: int) -> None:
        if stopping.is_stopping() or clock.monotonic() > self._ends_at:
            raise TransferInterrupted


def _catch_up(packs: PackSet, index: IndexCopy) -> None:
    index.take_snapshot()
    packs.settle()
    body_sending.send_wanted(packs)


def _manifest() -> dict[str, object]:
    manifest = services.with_secrets(services.new_manifest(has_bodies=False, has_index=True))
    used = (DiskUse.IN_USE, DiskUse.DRAINING)
    paths = {disk.id: disk.path for disk in disk_list.all_disks() if disk.use in used}
    return manifest | {
        "nodes": [manifest["node_id"]],
        "absent_nodes": [],
        "disk_paths": paths,
        **recovered_takeover.for_manifest(),
        "packed_body_max_bytes": settings.RS3GW_INLINE_BODY_MAX_BYTES,
    }


def _journal_files(place: Destination, key_id: str) -> list[str]:
    return [file for file, _ in place.walk(f"{segments.folder_name(key_id)}/")]


def erase(disk: Disk, key_ids: Collection[str]) -> None:
    """Delete the index with these keys. Any other may be all that is left of an earlier node."""
    place = DiskDestination(disk)
    if key_ids and place.exists():
        for name in HeadName.among(place.sizes()):
            if name.key_id in key_ids:
                place.delete(str(name))
        for key_id in key_ids:
            for file, _ in place.walk(pack_folder(STORE_ID, key_id)):
                place.delete(file)
            for file in _journal_files(place, key_id):
                place.delete(file)


def mark_ended(disk: Disk, serial: int) -> None:
    """Tell a recovery not to use the backup on a disk that is away now."""
    place, name = DiskDestination(disk), f"{ENDED}{serial}"
    place.prepare()
    place.discard_unfinished(name)
    place.put(name, b"", may_use_reserve=True)


def keep_catalogs(disk_ids: Collection[str], key_id: str) -> None:
    for path in _catalogs().glob("*.sqlite3"):
        if path.stem not in {f"{one}-{key_id}" for one in disk_ids}:
            catalog_file.delete(path)


def delete_catalogs(disk_id: str) -> None:
    for path in _catalogs().glob(f"{disk_id}-*.sqlite3"):
        catalog_file.delete(path)


def _catalogs() -> Path:
    return Path(settings.RS3GW_DATA_DIR, "index-catalogs")
