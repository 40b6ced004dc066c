"""Checks all backups of a store, and finds what each damaged one can no longer restore."""

import math
from collections.abc import Callable, Collection, Iterable, Iterator
from dataclasses import replace

from rs3gw.backup.core.backup_format import BackupError, DamagedBackup, DamagedFile
from rs3gw.backup.core.region_format import Head, HeadName
from rs3gw.backup.packs import pack_reads
from rs3gw.backup.packs.pack_catalog import Catalog
from rs3gw.backup.packs.pack_claims import retired_packs
from rs3gw.backup.packs.pack_store import Store
from rs3gw.backup_status.core.backup_health import LOST_NAMED_MAX, BackupHealth, Verdict
from rs3gw.common.connection_errors import printable

NAME_CHARS_MAX = 120


class Check:
    """It only reads at the destination, so it works at a full or a read-only one.

    Args:
        expected: The backups that were there before.
        on_read: Called often, with the bytes that were read; it may raise to stop the check.

    Attributes:
        bad_packs: Those that a backup needs, and that are damaged or deleted.
        key_arns: The encryption keys that each backup needs, if it says so.
    """

    def __init__(
        self,
        store: Store,
        catalog: Catalog,
        expected: Iterable[HeadName] = (),
        on_read: Callable[[int], None] = lambda _: None,
    ) -> None:
        self._store, self._catalog, self._on_read = store, catalog, on_read
        self._listed, self._retired = set(store.heads()), retired_packs(store)
        self._sizes = store.files()
        self._needed: set[str] = set()
        self._verdicts: dict[HeadName, Verdict] = {}
        self.bad_packs: set[str] = set()
        self.key_arns: dict[str, list[str]] = {}
        for name, head in self._open({*self._listed, *expected}):
            self._note(name, head)

    def read_packs(self, share: float, after: str) -> str:
        """Read a share of the needed packs in turn, and all that an interrupted backup has left.

        Returns:
            The `after` of the next time.
        """
        usable = self._sizes.keys() - self._retired
        in_turn = sorted(self._needed & usable, key=lambda one: (_turn(one) <= after, _turn(one)))
        due = in_turn[: math.ceil(share * len(in_turn))]
        self._read(*due, *(usable - self._needed - self._catalog.sizes().keys()))
        return _turn(due[-1]) if due else after

    def verdicts(self) -> list[Verdict]:
        """Bring the catalog up to date, and judge each backup; the oldest comes first."""
        # An empty folder may be a disk that comes back, and reads need the catalog then.
        if self._sizes or self._needed:
            self._find_bad_packs()
        if self.bad_packs or self._verdicts.keys() - self._listed:
            opened = [name for name, one in self._verdicts.items() if one.health.can_be_opened]
            for name, head in self._open(opened):
                if name not in self._listed or self.bad_packs.intersection(head.packs):
                    self._verdicts[name] = self._with_losses(self._verdicts[name], head)
        return [self._verdicts[name] for name in sorted(self._verdicts)]

    def _open(self, names: Collection[HeadName]) -> Iterator[tuple[HeadName, Head]]:
        """Yield one head at a time: each lists all its packs."""
        for name in names:
            self._on_read(0)
            try:
                head = self._store.read_head(name)
            except DamagedFile:
                health = BackupHealth.UNREADABLE if name in self._listed else BackupHealth.MISSING
                self._verdicts[name] = Verdict(name=str(name), health=health)
            else:
                yield name, head

    def _note(self, name: HeadName, head: Head) -> None:
        self._needed.update(head.packs)
        if "key_arns" in head.manifest:
            self.key_arns[str(name)] = head.manifest["key_arns"]
        self._verdicts[name] = Verdict(
            name=str(name),
            health=BackupHealth.INCOMPLETE if head.totals.damaged else BackupHealth.WHOLE,
            size_bytes=head.totals.body_bytes,
            lost_count=head.totals.damaged,
            lost=tuple(printable(one)[:NAME_CHARS_MAX] for one in head.lacking[:LOST_NAMED_MAX]),
        )

    def _read(self, *packs: str) -> None:
        for pack in packs:
            try:
                self._catalog.check(self._store, pack)
            except BackupError:
                # This raises if the whole destination fails. One file must not stop all backups.
                self._store.heads()
                self._catalog.record_damage(pack, intact=())
            self._on_read(self._sizes.get(pack, 0))

    def _find_bad_packs(self) -> None:
        known = self._needed | self._catalog.sizes().keys()
        readable = {name: self._sizes[name] for name in known & self._sizes.keys()}
        readable |= self._store.deleted_packs(self._needed - self._sizes.keys())
        whole = self._catalog.update(self._store, readable, lambda: self._on_read(0))
        # Some of their pieces may be intact, and a person may have put a pack back.
        self._read(*self._needed & readable.keys() - (whole - self._retired))
        self.bad_packs = self._needed - self._catalog.whole_among(self._sizes)

    def _with_losses(self, verdict: Verdict, head: Head) -> Verdict:
        count, first = 0, list[str]()
        read = pack_reads.body_reader(self._store, self._catalog)
        try:
            for name, bodies in pack_reads.versions(read, head):
                self._on_read(0)
                if not all(self._catalog.copies(sha256) for sha256, _ in bodies):
                    count += 1
                    first = [*first, printable(name)[:NAME_CHARS_MAX]][:LOST_NAMED_MAX]
            has_index = all(any(map(self._catalog.copies, one.names)) for one in head.index.twins)
        except DamagedBackup:
            has_index = False
        if not has_index:
            return Verdict(name=verdict.name, health=BackupHealth.UNREADABLE)
        return replace(verdict, health=BackupHealth.DAMAGED, lost_count=count, lost=tuple(first))


def _turn(pack: str) -> str:
    """Order packs by the random end of their names, or new ones would always come next."""
    return pack.rpartition("-")[2]
