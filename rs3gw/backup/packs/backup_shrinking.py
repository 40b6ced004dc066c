"""Compacts the only backup at a full destination, in steps that each make room for the next.

A destination is the place where backups are stored. A region's backup consists of immutable pack
files, and a small head file that names them. The packs have the index (the metadata of all objects)
and the bodies (their bytes). When objects are deleted, parts of the packs are no longer used. The
catalog is the node's local record of which parts are used.

A step copies the used parts of some packs into new packs, replaces the head, and then deletes the
old packs. So the backup can be restored at any moment.
"""

from itertools import accumulate

from rs3gw.backup.core.region_format import Head, HeadName
from rs3gw.backup.packs.pack_set import COMPACTED_PER_STEP, PackSet


def shrink(packs: PackSet, name: HeadName, head: Head) -> None:
    """Compact the backup `name` until no pack is worth it, or until it is no longer the only one.

    It also stops, without an error, if a pack turns out to be lost or cannot be deleted.

    Args:
        packs: The packs at the destination, with their catalog. `packs.claim` makes the changes
            there.
        head: The contents of the backup's head file. It must be the last head that was made with
            the catalog of `packs`.
    """
    # The destination is full, so the only room for new packs is what the steps so far have freed.
    freed_bytes = 0
    # Stop if there is another backup. It would keep the old packs, so the copies would only take
    # room.
    while _is_only_backup(packs, name):
        gains_by_pack = _next_step(packs, room_bytes=freed_bytes)
        if not gains_by_pack:
            return
        # Write the new packs, and build a head that names them in place of the old packs. `finish`
        # takes the list of packs from the catalog, so every step can start from the original head.
        new_head = packs.finish(head, compacted=gains_by_pack)
        # Count the bodies that the backup needs but no pack has, now and when it was made.
        lacking_count, _lacking_bytes = packs.catalog.uses.wanted_amount()
        lacking_count_before = head.totals.damaged
        if new_head.index != head.index or lacking_count > lacking_count_before:
            # The new head has another index of objects, or lacks more bodies than the old head. So
            # the destination has lost a pack meanwhile. The next backup mends that.
            return
        packs.claim.commit_compacted(name, new_head)
        packs.claim.delete_unused_packs()
        # The catalog reports the size None for a pack that has been deleted.
        if any(packs.catalog.state(pack).size_bytes for pack in gains_by_pack):
            # The old packs are still there: nothing is deleted while another node makes a backup.
            return
        freed_bytes += sum(gains_by_pack.values())


def _is_only_backup(packs: PackSet, name: HeadName) -> bool:
    """Return whether the destination has the head file `name`, and no other."""
    return packs.inventory.store.heads() == [name]


def _next_step(packs: PackSet, room_bytes: int) -> dict[str, int]:
    """Choose the packs to compact next, and return for each how many bytes that frees.

    These are the emptiest packs whose used parts together fit into `room_bytes`, but at least one
    pack. The result is empty if no pack has enough unused space.
    """
    emptiest = packs.catalog.uses.emptiest_packs(COMPACTED_PER_STEP)
    running_totals = accumulate(used_bytes for _pack, used_bytes, _size_bytes in emptiest)
    fitting_count = sum(total <= room_bytes for total in running_totals)
    chosen = emptiest[: max(1, fitting_count)]
    return {pack: size_bytes - used_bytes for pack, used_bytes, size_bytes in chosen}
