"""Looks after all kept backups of a schedule while it runs: checks, mends, expires and locks."""

import hashlib
import math
from collections.abc import Callable, Collection, Iterator
from contextlib import ExitStack, closing, contextmanager, suppress

from rs3gw.backup import expired_backups, scheduling
from rs3gw.backup.core.backup_format import BackupError, DamagedBackup, DamagedFile
from rs3gw.backup.core.region_format import Head, HeadName, newest_first
from rs3gw.backup.destinations import Destination, using_reserve
from rs3gw.backup.packs import backup_shrinking, expiry, pack_locks
from rs3gw.backup.packs.inventory import Inventory
from rs3gw.backup.packs.mending import Mending
from rs3gw.backup.packs.pack_catalog import FileState, open_catalog
from rs3gw.backup.packs.pack_claims import Claim, PackFilter
from rs3gw.backup.packs.pack_set import PackSet
from rs3gw.backup.packs.pack_store import Store
from rs3gw.backup.region import backup_sources, source_checks, source_reads
from rs3gw.backup_status import other_instances
from rs3gw.backup_status.core.backup_health import BackupHealth, Verdict
from rs3gw.backup_status.core.backup_plans import Schedule, Source
from rs3gw.bodies import body_reads
from rs3gw.bodies.core.body_spans import Span
from rs3gw.common import clock, identity
from rs3gw.common.errors import SealError
from rs3gw.storage.disks import body_references
from rs3gw.storage.errors import StorageError

NEW_PACKS_SHARE_MAX = 0.5


class Care:
    """Backups of an earlier key get the same care. Those at a former destination are only checked.

    Args:
        on_read: Called often, with the bytes that were read; it may raise to stop.
        budget_bytes: What it may read back, at all destinations together.

    Attributes:
        store: Where the next backup goes.
        bad_packs: What the checks have found damaged or deleted at the destination.
    """

    def __init__(
        self,
        schedule: Schedule,
        destination: Destination,
        on_read: Callable[[int], None],
        budget_bytes: float,
    ) -> None:
        self._schedule, self._destination, self._on_read = schedule, destination, on_read
        self._share_bytes = budget_bytes / (1 + len(backup_sources.earlier(schedule)))
        self._source = backup_sources.of(schedule)
        self.store = self._store_of(self._source)
        self.bad_packs: set[str] = set()
        maker = f"{scheduling.secrets_of(schedule).key} {identity.load().actor}"
        self._owner = hashlib.sha256(maker.encode()).hexdigest()[:16]

    def check(self, *, reads_packs: bool) -> None:
        budget_bytes = self._share_bytes if reads_packs else None
        for source in self._sources():
            with self._opened(source) as inventory:
                self.bad_packs |= source_checks.check(source, inventory, budget_bytes)

    def check_former_destinations(self) -> None:
        for source in backup_sources.earlier(self._schedule):
            if not source.is_at(self._schedule):
                path = backup_sources.catalog_path(source)
                with suppress(BackupError, SealError), open_catalog(path) as catalog:
                    inventory = Inventory(backup_sources.open_store(source), catalog, self._on_read)
                    source_checks.check(source, inventory, self._share_bytes)

    def sound(self) -> set[str]:
        return {one.name for one in self._verdicts() if one.health.is_as_written}

    def misses_backups(self) -> bool:
        return any(one.health is BackupHealth.MISSING for one in self._verdicts())

    def damaged(self) -> set[str]:
        return {one.name for one in self._verdicts() if not one.health.is_as_written}

    @contextmanager
    def writing(self, source: Source | None = None) -> Iterator[PackSet]:
        with self._opened(source or self._source) as inventory, ExitStack() as stack:
            yield PackSet(
                inventory,
                stack,
                owner=self._owner,
                read_back_bytes=NEW_PACKS_SHARE_MAX * self._share_bytes,
            )

    def mend(self) -> None:
        for source in self._sources():
            found = backup_sources.with_last_findings(source).verdicts
            if names := [one.name for one in found if one.health is BackupHealth.DAMAGED]:
                with self.writing(source) as packs:
                    for name in reversed(HeadName.among(names)):
                        # The next check names a backup that was lost meanwhile.
                        with suppress(DamagedBackup, DamagedFile), packs.packer.replacing():
                            Mending(packs, name, _live_bytes).run()

    def make_room(self) -> None:
        """Expire without a new backup, which may not fit.

        The next attempt can use what the last one wrote, so that stays until `keep` is lowered.
        """
        sound = HeadName.among(self.sound())
        own = [name for name in sound if name.line == other_instances.own_line()]
        # Until the region has a backup of its own, that one may have the only copies.
        spared = [] if own else [self._schedule.restored_from.rpartition("/")[2]]
        before = self._schedule.released_at
        for last in newest_first(own or sound, clock.utcnow())[:1]:
            self.delete_expired(last, spared)
            before = max(before, last.made_at.timestamp())
        if not self._awaits_missing_backup():
            self.delete_unused_packs(lambda store, pack: store.is_older(pack.name, before))

    def discard_attempt(self, compacted_at: float | None) -> None:
        """Delete the packs of a backup that did not fit, except those with bodies that it needs.

        Args:
            compacted_at: When the attempt began to compact packs; None if it did not get that far.
                Packs from that time on hold only copies, and are deleted too.
        """
        may_delete_older = not self._awaits_missing_backup()

        def is_spare(store: Store, pack: FileState) -> bool:
            is_copy = compacted_at is not None and not store.is_older(pack.name, compacted_at)
            return is_copy or (may_delete_older and not pack.is_used)

        self.delete_unused_packs(is_spare)

    def is_only_one_kept(self, new: HeadName) -> bool:
        """Return whether all present backups will expire once the backup `new` is made."""
        names = set(map(str, self.store.heads()))
        return names <= set(expired_backups.among(self._schedule.id, names, str(new)))

    def shrink(self, name: HeadName, head: Head) -> int:
        """Compact the backup that was just made; return the size of its packs."""
        try:
            with using_reserve(self._destination), self.writing() as packs:
                backup_shrinking.shrink(packs, name, head)
                return packs.catalog.uses.amounts().pack_bytes
        finally:
            # A step of the compaction that did not fit has left unused packs behind.
            self.delete_unused_packs()

    def delete_expired(self, last: HeadName, spared: Collection[str] = ()) -> None:
        def expired(names: Collection[str], complete: Collection[str]) -> list[str]:
            stay = *spared, *complete
            return expired_backups.among(self._schedule.id, names, str(last), stay, self.damaged())

        source = next(s for s in self._sources() if self._store_of(s).key_id == last.key_id)
        deleted: list[str] = []
        try:
            with self._opened(source) as inventory:
                deleted.extend(expiry.delete_expired(inventory, last, expired))
        finally:
            backup_sources.withdraw(self._schedule, deleted)

    def delete_unused_packs(self, only: PackFilter | None = None) -> None:
        for source in self._sources():
            with (
                self._opened(source) as inventory,
                closing(Claim(inventory, self._owner)) as claim,
            ):
                claim.delete_unused_packs(only)

    def extend_locks(self, newest: HeadName) -> None:
        """The provider's clock has dated the newest lock, so a wrong one here locks nothing."""
        if lock := self._destination.lock_of(str(newest)):
            for source in self._sources():
                with self._opened(source) as inventory:
                    pack_locks.extend_locks(inventory, lock)

    def _awaits_missing_backup(self) -> bool:
        """Return whether a backup is missing whose loss nobody has accepted yet.

        The packs of such a backup stay until a person accepts the loss or lowers `keep`.
        """
        missing = (one.name for one in self._verdicts() if one.health is BackupHealth.MISSING)
        # Round down, because the time in a backup's name has only whole seconds.
        released_at = math.floor(self._schedule.released_at)
        return any(name.made_at.timestamp() >= released_at for name in HeadName.among(missing))

    def _sources(self) -> list[Source]:
        earlier = backup_sources.earlier(self._schedule)
        return [self._source, *(one for one in earlier if one.is_at(self._schedule))]

    def _verdicts(self) -> list[Verdict]:
        sources = map(backup_sources.with_last_findings, self._sources())
        return [one for source in sources for one in source.verdicts]

    def _store_of(self, source: Source) -> Store:
        return Store(self._destination, scheduling.secrets_of(source).key, source.schedule_id)

    @contextmanager
    def _opened(self, source: Source) -> Iterator[Inventory]:
        with open_catalog(backup_sources.catalog_path(source)) as catalog:
            yield Inventory(self._store_of(source), catalog, self._on_read)


def _live_bytes(sha256: str, size_bytes: int) -> Iterator[bytes]:
    """Yield a body as far as an object of the region, or another backup, has it."""
    with suppress(StorageError):
        if body_references.is_referenced(sha256):
            yield from body_reads.read_body_range(sha256, size_bytes, 0, size_bytes)
        else:
            yield from source_reads.read(Span(sha256, size_bytes, 0, size_bytes))
