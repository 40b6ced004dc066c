"""Deletes the heads that have expired, and the packs of a key that no backup has any more."""

from collections.abc import Callable, Collection, Iterable, Iterator

from rs3gw.backup.core.backup_format import DamagedFile
from rs3gw.backup.core.region_format import HeadName, pack_folder
from rs3gw.backup.packs.inventory import Inventory
from rs3gw.backup.packs.known_heads import KnownHeads
from rs3gw.backup.packs.pack_claims import retired_packs

# Given the names of backups, and those that must stay, returns those to delete.
Retention = Callable[[Collection[str], Collection[str]], Iterable[str]]


def delete_expired(inventory: Inventory, own: HeadName, expired: Retention) -> Iterator[str]:
    """Yield what it deletes: only backups before `own`, or two nodes could delete each other's."""
    store, heads = inventory.store, KnownHeads(inventory)
    destination, names = store.destination, store.heads(of_any_key=True)
    heads.update()
    earlier = {name for name in names if name <= own}
    own_head = next((head for name, head in heads.outlines() if name == own), None)
    if own_head is None:
        raise DamagedFile(str(own))
    if not own_head.has_heard_most:
        return
    if own_head.absent_nodes:
        earlier -= {name for name, head in heads.outlines() if head.was_apart_from(own_head)}
    spared = list(map(str, _last_complete(inventory, earlier, own.line)))
    for name in HeadName.among(expired(list(map(str, earlier)), spared)):
        names.remove(name)
        if name.key_id not in {store.key_id, *(other.key_id for other in names)}:
            # Before the head: after a crash, only that leads to them.
            for file, _ in destination.walk(pack_folder(name.schedule_id, name.key_id)):
                destination.delete(file)
        destination.delete(str(name))
        yield str(name)


def _last_complete(
    inventory: Inventory, names: Collection[HeadName], line: str
) -> Iterator[HeadName]:
    """Yield the complete backups, from the newest down to one of the line that has its packs."""
    store, heads = inventory.store, KnownHeads(inventory)
    bad = retired_packs(store)
    bad.update(one.name for one in inventory.catalog.in_doubt() if one.is_needed)
    for name, head in heads.outlines():
        if name in names and head.is_complete:
            yield name
            if name.line == line and not heads.needs_any(name, bad):
                return
    # Those of an earlier key cannot be read, so any of them may be the one.
    yield from (name for name in names if name.key_id != store.key_id)
