"""Checks all backups of a store, and finds what each damaged one can no longer restore."""

import math
from collections import deque
from collections.abc import Iterable, Iterator
from contextlib import suppress
from dataclasses import replace
from itertools import chain

from rs3gw.backup.core.backup_format import DamagedBackup, DamagedFile
from rs3gw.backup.core.region_format import Head, HeadName
from rs3gw.backup.packs.inventory import Inventory
from rs3gw.backup.packs.known_damage import KnownDamage
from rs3gw.backup.packs.known_heads import KnownHeads
from rs3gw.backup.packs.pack_claims import retired_packs
from rs3gw.backup.packs.pack_store import PACK_SUFFIX
from rs3gw.backup_status.core.backup_health import (
    IMPORTING_NAMED_MAX,
    LOST_NAMED_MAX,
    BackupHealth,
    Verdict,
)
from rs3gw.common.connection_errors import printable

NAME_CHARS_MAX = 120
LEFTOVERS_READ_MAX = 8
HEADS_SHARE_MAX = 0.25
# By the random end of their names, or new packs would always come next.
_IN_TURN = (
    "SELECT substr(name, -29), name, size FROM file "
    "WHERE substr(name, -29) > ? AND substr(name, -29) <= ? AND needs * is_whole > 0"
)


class Check:
    """It only reads at the destination, so it works at a full or a read-only one.

    Args:
        expected: The backups that were there before.
        files_max: How many packs to look for, in turn.

    Attributes:
        bad_packs: Those that a backup needs, and that are damaged or deleted.
        key_arns: The encryption keys that each backup needs, if it says so.
    """

    def __init__(
        self, inventory: Inventory, expected: Iterable[HeadName] = (), files_max: float = math.inf
    ) -> None:
        self._inventory, self._store, self._catalog = inventory, inventory.store, inventory.catalog
        self._listed, self._retired = set(self._store.heads()), retired_packs(self._store)
        self._heads, self._expected = KnownHeads(inventory), {*self._listed, *expected}
        self._unopened = self._heads.update(self._expected)
        self.bad_packs: set[str] = set()
        self.key_arns: dict[str, list[str]] = {}
        inventory.list_files(files_max)
        inventory.look_for_doubtful()
        there = (one for one in self._catalog.in_doubt() if one.size_bytes is not None)
        inventory.read_tables(one.name for one in there if one.is_needed)

    def read_packs(self, budget_bytes: float, after: str) -> str:
        """Read heads and needed packs in turn, and learn what an interrupted backup has left.

        What the last file exceeds of the budget is taken from the next one.

        Returns:
            The `after` of the next time.
        """
        file = self._catalog.file
        left_bytes = budget_bytes - file.fact("overdrawn_bytes", 0)
        left_bytes -= self._heads.read_again(HEADS_SHARE_MAX * left_bytes)
        self._unopened = self._heads.update(self._expected)
        after = str(file.fact("read_through", after))
        pages = chain(file.pages(_IN_TURN, after, "~"), file.pages(_IN_TURN, "", after))
        for turn, pack, size_bytes in chain.from_iterable(pages):
            if left_bytes <= 0:
                break
            self._inventory.read_pack(pack)
            if not self._catalog.state(pack).is_whole:
                file.set_fact("listed_through", None)
            after, left_bytes = str(turn), left_bytes - size_bytes
            file.set_fact("read_through", after)
        file.set_fact("overdrawn_bytes", max(0, -left_bytes))
        if file.fact("listed_through") is None:
            self._inventory.list_files()
        self._read_leftovers()
        return after

    def verdicts(self) -> list[Verdict]:
        """Bring the catalog up to date, and judge each backup; the oldest comes first."""
        # An empty folder may be a disk that comes back, and reads need the catalog then.
        if self._catalog.file.value("SELECT 1 FROM file WHERE needs > 0 OR size IS NOT NULL"):
            self._find_bad_packs()
        found = {name: self._judge(name, outline) for name, outline in self._heads.outlines()}
        for name in self._unopened:
            health = BackupHealth.UNREADABLE if name in self._listed else BackupHealth.MISSING
            found[name] = Verdict(name=str(name), health=health)
        return [found[name] for name in sorted(found)]

    def _judge(self, name: HeadName, head: Head) -> Verdict:
        if "key_arns" in head.manifest:
            self.key_arns[str(name)] = head.manifest["key_arns"]
        verdict = Verdict(
            name=str(name),
            health=BackupHealth.WHOLE if head.is_complete else BackupHealth.INCOMPLETE,
            size_bytes=head.totals.body_bytes,
            lost_count=head.totals.damaged,
            lost=tuple(printable(one)[:NAME_CHARS_MAX] for one in head.lacking[:LOST_NAMED_MAX]),
            importing_count=len(head.importing_buckets),
            importing=tuple(head.importing_buckets[:IMPORTING_NAMED_MAX]),
        )
        is_harmed = name not in self._listed or self._heads.needs_any(name, self.bad_packs)
        return self._with_losses(verdict, name) if is_harmed else verdict

    def _read_leftovers(self) -> None:
        """The last ones are read whole: their writer may have stopped because they were bad."""
        for pack in deque(self._leftovers(), LEFTOVERS_READ_MAX):
            self._inventory.read_pack(pack)
        self._inventory.read_tables(self._leftovers())

    def _leftovers(self) -> Iterator[str]:
        for one in self._catalog.in_doubt():
            is_new = one.size_bytes and not one.is_needed and not one.is_known
            if is_new and one.name.endswith(PACK_SUFFIX) and one.name not in self._retired:
                yield one.name

    def _find_bad_packs(self) -> None:
        for pack in self._retired:
            if (state := self._catalog.state(pack)).is_needed and state.is_whole:
                self._inventory.read_pack(pack)
        for one in self._catalog.in_doubt():
            if one.size_bytes is not None:
                if one.is_needed:
                    # Some of its pieces may be intact, and a person may have put it back.
                    self._inventory.read_pack(one.name)
            elif one.is_needed and self._store.is_behind_marker(one.name):
                self._inventory.read_tables([one.name])
            else:
                self._catalog.forget(one.name)
        self.bad_packs = {one.name for one in self._catalog.in_doubt() if one.is_needed}

    def _with_losses(self, verdict: Verdict, backup: HeadName) -> Verdict:
        known = KnownDamage(self._inventory, backup)
        with suppress(DamagedBackup, DamagedFile):
            if damage := known.recall() or known.find():
                lost = tuple(printable(one)[:NAME_CHARS_MAX] for one in damage.first_versions)
                count = damage.version_count
                return replace(verdict, health=BackupHealth.DAMAGED, lost_count=count, lost=lost)
        return Verdict(name=verdict.name, health=BackupHealth.UNREADABLE)
