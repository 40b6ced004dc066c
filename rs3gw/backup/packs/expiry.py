"""Deletes the heads that have expired, and the packs of a key that no backup has any more."""

from collections.abc import Callable, Collection, Iterable, Iterator

from rs3gw.backup.core.region_format import HeadName, pack_folder
from rs3gw.backup.packs.pack_claims import usable_packs
from rs3gw.backup.packs.pack_store import Store

# Given the names of backups, and those that must stay, returns those to delete.
Retention = Callable[[Collection[str], Collection[str]], Iterable[str]]


def delete_expired(store: Store, own: HeadName, expired: Retention) -> Iterator[str]:
    """Yield what it deletes: only backups before `own`, or two nodes could delete each other's."""
    destination, names = store.destination, store.heads(of_any_key=True)
    earlier, own_head = {name for name in names if name <= own}, store.read_head(own)
    if not own_head.has_heard_most:
        return
    if own_head.absent_nodes:
        earlier -= {name for name, head in store.intact_heads() if head.was_apart_from(own_head)}
    spared = list(map(str, _last_complete(store, earlier, own.line)))
    for name in HeadName.among(expired(list(map(str, earlier)), spared)):
        names.remove(name)
        if name.key_id not in {store.key_id, *(other.key_id for other in names)}:
            # Before the head: after a crash, only that leads to them.
            for file in destination.sizes(pack_folder(name.schedule_id, name.key_id)):
                destination.delete(file)
        destination.delete(str(name))
        yield str(name)


def _last_complete(store: Store, names: Collection[HeadName], line: str) -> Iterator[HeadName]:
    """Yield the complete backups, from the newest down to one of the line that has its packs."""
    usable = usable_packs(store)
    for name, head in store.intact_heads():
        if name in names and not head.totals.damaged:
            yield name
            if name.line == line and usable.issuperset(head.packs):
                return
    # Those of an earlier key cannot be read, so any of them may be the one.
    yield from (name for name in names if name.key_id != store.key_id)
