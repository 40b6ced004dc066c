"""Deletes packs that no backup needs, also while a node that is cut off makes a backup.

A destination has no locks, so each side first writes and then looks. A backup writes a claim, and
then avoids the retired packs. Whoever deletes first retires the packs, and then goes on only if
nobody else has a claim. At least one of them sees the other.

The claim of a dead node is deleted after some hours. Should the node be alive after all, it notices
that, and gives its backup up if any of its packs was retired. So wrong clocks damage no backup.

A full destination takes no list of retired packs. A few packs are then deleted without one, which
makes room for it. A backup needs room too, and looks for its new packs when it ends.
"""

from collections.abc import Callable, Collection, Iterable
from contextlib import suppress
from itertools import islice

from rs3gw.backup.core.backup_format import BackupError, DamagedFile
from rs3gw.backup.core.region_format import Head, HeadName
from rs3gw.backup.packs.inventory import Inventory
from rs3gw.backup.packs.known_heads import KnownHeads
from rs3gw.backup.packs.pack_catalog import FileState
from rs3gw.backup.packs.pack_store import Store
from rs3gw.common import clock

CLAIM, RETIRED = ".claim", ".retired"
RENEW_SECONDS = 3600
STALE_SECONDS = 6 * 3600
UNRETIRED_DELETES_MAX = 32
RETIRED_PER_STEP = 10_000
# Release 0.3.0 does not see the backups of a restored region, and would delete their packs. It
# takes this file for a claim that never gets old.
LASTING_CLAIM = f"ffffffffffff-restored{CLAIM}"
# A function that chooses which of the packs that no backup names are to be deleted.
PackFilter = Callable[[Store, FileState], bool]


def retired_packs(store: Store) -> set[str]:
    """Return the packs that a new backup must not use; call it before listing the packs."""
    return {pack for packs in _retired(store).values() for pack in packs}


def _retired(store: Store) -> dict[str, list[str]]:
    found = {}
    for name in store.files(RETIRED):
        # It is deleted after its packs.
        with suppress(DamagedFile):
            found[name] = b"".join(store.destination.read(name)).decode("latin-1").split()
    return found


class Claim:
    """Keeps others from deleting packs. An `owner` makes one backup at a time."""

    def __init__(self, inventory: Inventory, owner: str) -> None:
        store, self._inventory, self._catalog = inventory.store, inventory, inventory.catalog
        self._store, self._destination, self._suffix = store, store.destination, f".{owner}{CLAIM}"
        self._files: list[str] = []
        self._renewed_at = 0.0

    def renew(self) -> None:
        """Call this before a backup looks at the packs, and then often; it writes once an hour."""
        if not self._files or clock.monotonic() - self._renewed_at >= RENEW_SECONDS:
            self._renewed_at = clock.monotonic()
            self._files.append(self._store.new_name(self._suffix))
            self._destination.put(self._files[-1], b"\n", may_use_reserve=True)

    def retire(self, packs: Collection[str]) -> None:
        if packs:
            self._destination.put(
                self._store.new_name(RETIRED), "\n".join(packs).encode(), may_use_reserve=True
            )

    def commit(self, name: HeadName, head: Head) -> None:
        """Make a backup visible, if all its packs are there and will stay."""
        lasting = self._store.folder + LASTING_CLAIM
        if name.line and lasting not in self._store.files(CLAIM):
            self._destination.put(lasting, b"\n")
        self._require_whole()
        self._store.write_head(name, head)
        try:
            self._require_whole()
        except _Overtaken:
            self._destination.delete(str(name))
            raise

    def commit_mended(self, name: HeadName, head: Head, new_packs: Collection[str]) -> None:
        self._require_usable(sorted(new_packs), self._retired_since_claimed() or ())
        self._store.replace_head(name, head)

    def commit_compacted(self, name: HeadName, head: Head) -> None:
        """Replace the newest backup's head by one that names the compacted packs instead."""
        self._require_whole()
        self._store.replace_head(name, head)

    def delete_unused_packs(self, only: PackFilter | None = None) -> None:
        """Delete the packs that no backup names, or only those of them that `only` accepts.

        Nothing is deleted while another node is making a backup, which may come to use these packs.
        """
        while (unused := self._unused(only)) and not self._has_rivals():
            is_retired = self._try_to_retire(unused)
            if self._has_rivals():
                break
            # Another backup may have ended meanwhile.
            unused &= self._unused(only)
            self._delete(sorted(unused)[: None if is_retired else UNRETIRED_DELETES_MAX])

    def close(self) -> None:
        """End this claim, and those that the owner's interrupted backups have left."""
        with suppress(BackupError):
            for name in self._store.files(self._suffix):
                self._destination.delete(name)

    def _delete(self, packs: list[str]) -> None:
        for name in packs:
            self._inventory.on_read(0)
            self._destination.delete(name)
            self._catalog.forget(name)
        for name, retired in _retired(self._store).items():
            others = self._store.sizes_of(sorted(set(retired).difference(packs)))
            if all(size_bytes is None for _, size_bytes in others):
                self._destination.delete(name)

    def _try_to_retire(self, packs: set[str]) -> bool:
        try:
            self.retire(packs - retired_packs(self._store))
        except BackupError:
            return False
        return True

    def _retired_since_claimed(self) -> set[str] | None:
        """Return None while the claim stands: nobody has deleted packs that a backup names."""
        stands = set(self._store.files(self._suffix)).issuperset(self._files)
        return None if stands else retired_packs(self._store)

    def _require_whole(self) -> None:
        if (retired := self._retired_since_claimed()) is None:
            self._require_usable((one.name for one in self._catalog.in_doubt() if one.is_used), ())
        else:
            self._require_usable(self._catalog.uses.used_packs(), retired)

    def _require_usable(self, packs: Iterable[str], retired: Collection[str]) -> None:
        for name, size_bytes in self._store.sizes_of(packs):
            if size_bytes is None or name in retired:
                self._catalog.set_sizes([(name, size_bytes)])
                raise _Overtaken(f"{name} was deleted during the backup. It is made again.")
            if size_bytes != self._catalog.state(name).size_bytes:
                self._catalog.set_sizes([(name, size_bytes)])
                raise _Overtaken(
                    f"{name} has another size than was written. Check the destination."
                )

    def _unused(self, only: PackFilter | None) -> set[str]:
        """Return the next files to delete; raises `DamagedFile` if a head may need them."""
        damaged = KnownHeads(self._inventory).update()
        unused = (
            one.name
            for one in self._catalog.in_doubt()
            if not one.is_needed and one.size_bytes is not None
            if only is None or only(self._store, one)
        )
        if damaged:
            raise DamagedFile(str(damaged[0]))
        return set(islice(unused, RETIRED_PER_STEP))

    def _has_rivals(self) -> bool:
        harmless = self._suffix, LASTING_CLAIM
        others = [name for name in self._store.files(CLAIM) if not name.endswith(harmless)]
        if any(name > self._store.names_from(clock.now() - STALE_SECONDS) for name in others):
            return True
        for name in others:
            self._destination.delete(name)
        return False


class _Overtaken(BackupError):
    pass
