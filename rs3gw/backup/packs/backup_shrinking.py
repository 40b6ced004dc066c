"""Frees space at a full backup destination by compacting its only backup, step by step.

A destination is the folder or S3 bucket that stores backups. A backup consists of immutable *pack*
files, and a small *head* file that names them. The packs contain the index (the metadata of all
objects) and the bodies (the objects' bytes). Deleted objects leave unused parts in the packs. The
*catalog* is the node's local record of which parts are used.

`backup_care` calls `shrink` after a backup for which the destination has run out of room. There is
no room to compact all packs at once, so each step uses the room that the earlier steps have freed.
A step copies the used parts of some packs into new packs, replaces the head, and then deletes the
old packs. In this order, the backup can be restored at any moment.
"""

from itertools import accumulate

from rs3gw.backup.core.region_format import Head, HeadName
from rs3gw.backup.packs.pack_set import COMPACTED_PER_STEP, PackSet


def shrink(packs: PackSet, name: HeadName, head: Head) -> None:
    """Compact a backup until none of its packs has enough unused space to be worth a step.

    This stops early, without an error, if the destination has another backup, if a pack turns out
    to be lost, or if the old packs cannot be deleted.

    Args:
        packs: The packs at the destination, with their catalog. `packs.claim` announces to other
            nodes that this node is writing there, and is used to replace and delete files.
        name: The name of the backup's head file.
        head: The contents of that file. The catalog of `packs` must describe this backup, so no
            later backup may have been made with that catalog.
    """
    # The steps may fill only the room that they have freed. The first step has none, and takes one
    # pack anyway: in a folder, the caller lets it use the space that backups normally leave free.
    freed_bytes = 0
    # Another backup would keep the old packs in use, so compacting would cost room and free none.
    while _is_only_backup(packs, name):
        gains_by_pack = _next_step(packs, room_bytes=freed_bytes)
        if not gains_by_pack:
            return
        # Write the new packs, and build a head that names them in place of the old packs. `finish`
        # takes the list of packs from the catalog, so every step can start from the original head.
        new_head = packs.finish(head, compacted=gains_by_pack)
        # Count the bodies that the backup needs but that no pack has. The catalog calls those
        # "wanted", and the head has recorded their earlier number as "damaged".
        lacking_count, _lacking_bytes = packs.catalog.uses.wanted_amount()
        lacking_count_before = head.totals.damaged
        if new_head.index != head.index or lacking_count > lacking_count_before:
            # Compacting must not change the index or lose bodies, so a pack has been lost at the
            # destination meanwhile. Keep the old head. The next backup stores the lost data again.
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

    These are the emptiest packs whose used parts together fit into `room_bytes`. If not even one
    fits, the emptiest pack is chosen anyway. The result is empty if no pack has enough unused
    space.
    """
    emptiest = packs.catalog.uses.emptiest_packs(COMPACTED_PER_STEP)
    running_totals = accumulate(used_bytes for _pack, used_bytes, _size_bytes in emptiest)
    fitting_count = sum(total <= room_bytes for total in running_totals)
    chosen = emptiest[: max(1, fitting_count)]
    return {pack: size_bytes - used_bytes for pack, used_bytes, size_bytes in chosen}
