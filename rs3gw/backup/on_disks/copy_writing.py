"""Writes and erases the backup of the index on one of the node's object disks.

The index is the metadata of all objects, which lives in the database. Its backup on a disk has the
same incremental format as a region's backup: pack files hold the rows and the contents (bodies) of
small objects, and a small head file names the packs. Each disk keeps only its newest head. Large
bodies are not copied, because they are on the disks already.

A catalog is an SQLite file in the data directory that caches what a disk's packs contain. The
journal, beside the backup, has the changes after the backup, numbered by positions.
"""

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
from rs3gw.common import clock, path_checks, stopping
from rs3gw.storage.core.disk_states import Disk, DiskUse
from rs3gw.storage.disks import blind_periods, collector_lock, disk_list

# How many of the older files each backup checks, and how many bytes of them it reads. Successive
# backups take the files in turn, and write again whatever has been lost.
CHECKED_FILES, CHECKED_BYTES = 500, 2**18


class CopyRun:
    """Makes one backup on one disk. The previous backup stays whole until the new one is durable.

    Args:
        seconds_max: The time limit for each of the preparations before the snapshot. After it,
            `write` raises `TransferInterrupted`, and the next run continues from there.
    """

    def __init__(self, disk: Disk, seconds_max: float) -> None:
        self._disk, self._seconds_max, self._ends_at = disk, seconds_max, math.inf
        self._store = Store(DiskDestination(disk), index_copies.key(), STORE_ID)
        self._older_journal: list[str] = []

    def write(self, serial: int, copy_count: int, *, is_first: bool) -> int:
        """Write the backup, delete the older one, and return its position in the journal.

        Args:
            serial: The time, in Unix seconds, that goes into the name of the new head.
            copy_count: How many disks have the journal.
            is_first: Whether the disk has no catalog yet, so that its existing packs must be read.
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
            older = {str(head_name) for head_name in store.heads() if head_name != name}
            for file in place.sizes():
                if file in older or file.endswith(UNFINISHED):
                    place.delete(file)
            packs.claim.delete_unused_packs()
        return JournalLink.of(head.manifest).after

    def delete_older_journal(self) -> None:
        """Delete the journal's files from before the backup that `write` has just made."""
        for file in self._older_journal:
            self._store.destination.delete(file)

    def _read_earlier_packs(self, inventory: Inventory) -> None:
        """Read and check the packs on the disk that the catalog does not know yet.

        A disk that was away, or from which the node was recovered, may have damaged packs. The new
        backup must not rely on those.
        """
        self._ends_at = clock.monotonic() + self._seconds_max
        inventory.list_files()
        for pack, _ in self._store.walk():
            if pack.endswith(PACK_SUFFIX) and not inventory.catalog.fingerprint(pack):
                inventory.read_pack(pack)
        self._ends_at = math.inf

    def _fill(self, packs: PackSet, copy_count: int) -> Head:
        """Put the rows and the small bodies into packs, and return the head of the new backup.

        Most rows are copied first, without a snapshot. Then the journal begins new files, and a
        snapshot adds the rows that have changed meanwhile.
        """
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
            # Some bodies are missing, as they were deleted right after the snapshot. Take another
            # snapshot while nothing is deleted.
            with collector_lock.pause_collection():
                _catch_up(packs, index)
        link = JournalLink(
            after=after,
            until=writing.position_on(self._disk, after),
            copy_count=copy_count,
            working_disks=[disk.id for disk in disk_list.all_disks() if disk.is_working],
            blind_periods=blind_periods.open_periods(),
        )
        manifest |= link.as_manifest()
        head = packs.finish(Head(manifest=manifest, index=Index(columns=index.columns)))
        head = head_facts.added_to(head, packs)
        head.manifest["small_body_max_bytes"] = INLINE_BYTES_MAX
        return head

    def _go_on(self, _read_bytes: int) -> None:
        """Raise `TransferInterrupted` if the process is stopping or the time limit has passed."""
        if stopping.is_stopping() or clock.monotonic() > self._ends_at:
            raise TransferInterrupted


def _catch_up(packs: PackSet, index: IndexCopy) -> None:
    """Update the backup to a new snapshot of the database, and pack the bodies that it needs."""
    index.take_snapshot()
    packs.settle()
    body_sending.send_wanted(packs)


def _manifest() -> dict[str, object]:
    """Return the backup's manifest: the node's name, secrets, disks and other facts to recover."""
    manifest = services.with_secrets(services.new_manifest(has_bodies=False, has_index=True))
    used = (DiskUse.IN_USE, DiskUse.DRAINING)
    paths = {disk.id: disk.path for disk in disk_list.all_disks() if disk.use in used}
    return manifest | {
        "nodes": [manifest["node_id"]],
        "absent_nodes": [],
        "disk_paths": paths,
        "secrets": manifest["secrets"] | recovered_takeover.secrets(),
        **recovered_takeover.for_manifest(),
        "packed_body_max_bytes": settings.RS3GW_INLINE_BODY_MAX_BYTES,
    }


def _journal_files(place: Destination, key_id: str) -> list[str]:
    """Return the names of the journal's files with this key on a disk."""
    return [file for file, _ in place.walk(f"{segments.folder_name(key_id)}/")]


def erase(disk: Disk, key_ids: Collection[str]) -> None:
    """Delete from a disk the backups and the journal that are encrypted with these keys.

    Files with any other key stay, because they may be all that is left of an earlier node.
    """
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
    """Write a marker to a disk which declares all backups up to `serial` obsolete.

    A recovery then ignores such a backup on another disk, which is away and cannot be erased now.
    """
    place, name = DiskDestination(disk), f"{ENDED}{serial}"
    place.prepare()
    place.discard_unfinished(name)
    place.put(name, b"", may_use_reserve=True)


def keep_catalogs(disk_ids: Collection[str], key_id: str) -> None:
    """Delete all catalogs except those of these disks with this key."""
    for path in path_checks.matching(_catalogs(), "*.sqlite3"):
        if path.stem not in {f"{disk_id}-{key_id}" for disk_id in disk_ids}:
            catalog_file.delete(path)


def delete_catalogs(disk_id: str) -> None:
    """Delete the catalogs of one disk, for all keys."""
    for path in path_checks.matching(_catalogs(), f"{disk_id}-*.sqlite3"):
        catalog_file.delete(path)


def _catalogs() -> Path:
    """Return the folder of the catalogs."""
    return Path(settings.RS3GW_DATA_DIR, "index-catalogs")
