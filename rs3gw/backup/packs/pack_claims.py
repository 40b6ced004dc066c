"""Deletes packs that no backup needs, also while a node that is cut off makes a backup.

A destination has no locks, so each side first writes and then looks. A backup writes a claim, and
then avoids the retired packs. Whoever deletes first retires the packs, and then goes on only if
nobody else has a claim. At least one of them sees the other.

The claim of a dead node is deleted after some hours. Should the node be alive after all, it notices
that, and gives its backup up if any of its packs was retired. So wrong clocks damage no backup.

A full destination takes no list of retired packs. A few packs are then deleted without one, which
makes room for it. A backup needs room too, and looks for all its packs when it ends.
"""

from collections.abc import Collection
from contextlib import suppress

from rs3gw.backup.core.backup_format import BackupError, DamagedFile
from rs3gw.backup.core.region_format import Head, HeadName
from rs3gw.backup.destinations import UNFINISHED
from rs3gw.backup.packs.pack_store import PACK_SUFFIX, Store
from rs3gw.common import clock

CLAIM, RETIRED = ".claim", ".retired"
RENEW_SECONDS = 3600
STALE_SECONDS = 6 * 3600
UNRETIRED_DELETES_MAX = 32
# Release 0.3.0 does not see the backups of a restored region, and would delete their packs. It
# takes this file for a claim that never gets old.
LASTING_CLAIM = f"ffffffffffff-restored{CLAIM}"


def retired_packs(store: Store) -> set[str]:
    """Return the packs that a new backup must not use; call it before listing the packs."""
    return {pack for packs in _retired(store).values() for pack in packs}


def usable_packs(store: Store) -> set[str]:
    retired = retired_packs(store)
    return store.files().keys() - retired


def _retired(store: Store) -> dict[str, list[str]]:
    found = {}
    for name in store.files(RETIRED):
        # It is deleted after its packs.
        with suppress(DamagedFile):
            found[name] = b"".join(store.destination.read(name)).decode("latin-1").split()
    return found


class Claim:
    """Keeps others from deleting packs. An `owner` makes one backup at a time."""

    def __init__(self, store: Store, owner: str) -> None:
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
        self._require_whole(head)
        self._store.write_head(name, head)
        try:
            self._require_whole(head)
        except _Overtaken:
            self._destination.delete(str(name))
            raise

    def commit_mended(self, name: HeadName, head: Head, new_packs: Collection[str]) -> None:
        self._require_whole(Head(packs=list(new_packs)))
        self._store.replace_head(name, head)

    def delete_unused_packs(self, before: float | None = None) -> set[str]:
        """Return the packs that were deleted: none while another backup runs."""
        files = list(self._store.files(""))
        if before is not None:
            files = [name for name in files if name < self._store.names_from(before)]
        unused = self._unused({name for name in files if name.endswith((PACK_SUFFIX, UNFINISHED))})
        deleted: set[str] = set()
        while unused and not self._has_rivals():
            is_retired = self._try_to_retire(unused)
            if self._has_rivals():
                break
            # Another backup may have ended meanwhile.
            unused = self._unused(unused)
            for name in sorted(unused)[: None if is_retired else UNRETIRED_DELETES_MAX]:
                self._destination.delete(name)
                deleted.add(name)
            unused -= deleted
        if deleted:
            retired, left = _retired(self._store), self._store.files().keys()
            for name in [name for name, packs in retired.items() if left.isdisjoint(packs)]:
                self._destination.delete(name)
        return deleted

    def close(self) -> None:
        """End this claim, and those that the owner's interrupted backups have left."""
        with suppress(BackupError):
            for name in self._store.files(self._suffix):
                self._destination.delete(name)

    def _try_to_retire(self, packs: set[str]) -> bool:
        try:
            self.retire(packs - retired_packs(self._store))
        except BackupError:
            return False
        return True

    def _require_whole(self, head: Head) -> None:
        there = self._store.files("").keys()
        usable = there if there >= set(self._files) else usable_packs(self._store)
        if gone := set(head.packs) - usable:
            raise _Overtaken(f"{min(gone)} was deleted during the backup. It is made again.")

    def _unused(self, files: set[str]) -> set[str]:
        for name in self._store.heads():
            if files:
                files = files.difference(self._store.read_head(name).packs)
        return files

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
