"""Frees space at a full backup destination by compacting its only backup, step by step.

A destination is the folder or S3 bucket that stores backups. A backup consists of immutable *pack*
files, and a small *head* file that names them. The packs contain the index (the metadata of all
objects) and the bodies (the objects' bytes). Deleted objects leave unused parts in the packs. The
*catalog* is the node's local record of which parts are used.

`backup_care` calls `shrink` after a backup for which the destination has run out of room. There is
no room to compact all packs at once, so each step uses the room that the earlier steps have freed.
A step copies the used parts of some packs into new packs, replaces the head, and then deletes the
old packs. In this order, the backup can be restored at any moment.

For example, take packs of 10 MB of which 2 MB each are used. The first step compacts one pack, and
frees 8 MB. That is room for the used parts of four packs, which the second step compacts.
"""

from itertools import accumulate

from rs3gw.backup.core.region_format import Head, HeadName
from rs3gw.backup.packs.pack_set import COMPACTED_PER_STEP, PackSet


def shrink(packs: PackSet, name: HeadName, head: Head) -> None:
    """Compact a backup until none of its packs has enough unused space to be worth a step.

    This stops early, without an error, if the destination has another backup, if a pack turns out
    to be lost, or if the old packs cannot be deleted.

    Args:
        packs: The packs at the destination. `packs.catalog` is their catalog, and `packs.claim`
            replaces and deletes files there in coordination with other nodes.
        name: The name of the backup's head file.
        head: The contents of that file. The catalog of `packs` must describe this backup, so no
            later backup may have been made with that catalog.
    """
    # A step may fill only the room that the steps before it have freed. The first step compacts one
    # pack anyway. In a folder, the caller lets it use the disk space that backups leave free.
    freed_bytes = 0
    # Another backup would keep the old packs in use, so compacting would cost room and free none.
    while _is_only_backup(packs, name):
        freed_bytes_by_pack = _choose_packs(packs, room_bytes=freed_bytes)
        if not freed_bytes_by_pack:
            return
        # `finish` writes the new packs, and returns a head that names them in place of the old
        # ones. It takes the list of packs from the catalog, so each step can pass the same `head`.
        new_head = packs.finish(head, compacted=freed_bytes_by_pack)
        # Count the bodies that the backup needs but that no pack has, now and before compacting.
        missing_bodies_now, _missing_bytes = packs.catalog.uses.wanted_amount()
        missing_bodies_before = head.totals.damaged
        # `index` lists the blocks of the backed-up index. Compacting only moves blocks and bodies
        # between packs, so a difference means that the destination has lost a pack meanwhile.
        if new_head.index != head.index or missing_bodies_now > missing_bodies_before:
            # Keep the old head. The next backup stores the lost data again.
            return
        # Replace the head file, which leaves the old packs unused.
        packs.claim.commit_compacted(name, new_head)
        packs.claim.delete_unused_packs()
        # The catalog reports the size None for a pack that has been deleted.
        if any(packs.catalog.state(pack).size_bytes for pack in freed_bytes_by_pack):
            # The old packs are still there: nothing is deleted while another node makes a backup.
            return
        freed_bytes += sum(freed_bytes_by_pack.values())


def _is_only_backup(packs: PackSet, name: HeadName) -> bool:
    """Return whether the destination has the head file `name`, and no other."""
    return packs.inventory.store.heads() == [name]


def _choose_packs(packs: PackSet, room_bytes: int) -> dict[str, int]:
    """Choose the packs to compact next, and return the bytes that each pack will free.

    The packs with the fewest used bytes are chosen, as long as those bytes together fit into
    `room_bytes`. If not even one pack fits, the first is chosen anyway. The result is empty if no
    pack has enough unused space.
    """
    emptiest = packs.catalog.uses.emptiest_packs(COMPACTED_PER_STEP)
    running_totals = accumulate(used_bytes for _pack, used_bytes, _size_bytes in emptiest)
    fitting_count = sum(total <= room_bytes for total in running_totals)
    chosen = emptiest[: max(1, fitting_count)]
    return {pack: size_bytes - used_bytes for pack, used_bytes, size_bytes in chosen}
