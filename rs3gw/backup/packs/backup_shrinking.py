"""Compacts the only backup at a full destination, in steps that each make room for the next.

A region's backup consists of immutable pack files, and a small head file that names them. When
objects are deleted, parts of the packs are no longer used. The catalog is the node's local record
of which parts are used.

A step copies the used parts of some packs into new packs, replaces the head, and then deletes the
old packs. So the backup can be restored at any moment.
"""

from itertools import accumulate

from rs3gw.backup.core.region_format import Head, HeadName
from rs3gw.backup.packs.pack_set import COMPACTED_PER_STEP, PackSet


def shrink(packs: PackSet, name: HeadName, head: Head) -> None:
    """Compact the backup `name` until no pack is worth it, or until it is no longer the only one.

    Args:
        packs: The packs at the destination, with their catalog. `packs.claim` makes the changes
            there.
        head: The contents of the backup's head file. It must be the last head that was made with
            the catalog of `packs`.
    """
    freed_bytes = 0
    # Stop if there is another backup. It would keep the old packs, so the copies would only take
    # room.
    while packs.inventory.store.heads() == [name] and (step := _next_step(packs, freed_bytes)):
        # Write the new packs, and build a head that names them in place of the old packs.
        smaller = packs.finish(head, compacted=step)
        # This is the number of objects' bodies that the backup needs but no pack has.
        lacking_count, _ = packs.catalog.uses.wanted_amount()
        if smaller.index != head.index or lacking_count > head.totals.damaged:
            # The new head has another index of objects, or lacks more bodies than the old head. So
            # the destination has lost a pack meanwhile. The next backup mends that.
            return
        packs.claim.commit_compacted(name, smaller)
        packs.claim.delete_unused_packs()
        if any(packs.catalog.state(pack).size_bytes for pack in step):
            # The old packs are still there: nothing is deleted while another node makes a backup.
            return
        freed_bytes += sum(step.values())


def _next_step(packs: PackSet, room_bytes: int) -> dict[str, int]:
    """Choose the packs to compact next, and return for each how many bytes that frees.

    These are the emptiest packs whose used parts together fit into `room_bytes`, but at least one
    pack. The result is empty if no pack has enough unused space.
    """
    emptiest = packs.catalog.uses.emptiest_packs(COMPACTED_PER_STEP)
    totals = accumulate(used_bytes for _, used_bytes, _ in emptiest)
    count = max(1, sum(total <= room_bytes for total in totals))
    return {pack: size_bytes - used_bytes for pack, used_bytes, size_bytes in emptiest[:count]}
