"""Keeps a share of the node's secret key on each of its drives, and no whole key on any.

The key is split anew when it changes, when another threshold is wanted, when a working drive lacks
its share, and when a disk has left the node. The share of a discarded drive is then worthless. A
drive that is only away keeps a valid one.

Each step adds before the next one erases, so after a loss of power the drives have a whole split.
"""

import logging
import math
from collections import Counter
from collections.abc import Callable, Collection, Mapping
from contextlib import suppress
from functools import partial
from pathlib import Path

from django.conf import settings

from rs3gw.backup.journal import journal_keys
from rs3gw.backup_status import index_copies, key_holders
from rs3gw.backup_status.key_holders import Record, Wanted
from rs3gw.common import clock, identity, path_checks, process_state, shared_state
from rs3gw.common.crypto import key_shares, secretbox
from rs3gw.common.crypto.key_shares import Share, Split
from rs3gw.common.environment import generated_key, share_files
from rs3gw.common.private_file import shred
from rs3gw.storage.core.disk_states import Disk
from rs3gw.storage.disks import disk_list
from rs3gw.storage.disks.body_folders import disk_folder

logger = logging.getLogger(__name__)
# The pause before a disk is tried again whose files could not be read or changed.
RETRY_SECONDS = 60.0
# By data directory: the facts at the last look at the disks, and until when that look is enough.
_last_looks: dict[Path, tuple[object, float]] = process_state.resettable({})


class _DiskFailed(Exception):
    """A disk's files cannot be used. It is left out for the rest of the turn."""


def take_turn() -> None:
    """Renew the shares of the secret key on the disks, if anything has changed.

    A process also reads the shares at its first turn and after each backup of the index, and so
    finds those that have been damaged.
    """
    backup_count, state = index_copies.wanted_count(), index_copies.load()
    if not backup_count and state.key_ids:
        # The disks still have backups of the index, which would be useless without the shares.
        return
    working = [disk for disk in disk_list.all_disks() if disk.is_working]
    facts = (
        secretbox.node_secrets(),
        [(disk.id, disk.path, disk.use, disk.device, disk.returned_ms) for disk in working],
        (wanted := key_holders.wanted(backup_count)).threshold,
        wanted.disk_ids,
        state.serial,
    )
    data_dir = settings.RS3GW_DATA_DIR
    last_facts, valid_until = _last_looks.get(data_dir, (None, 0.0))
    if last_facts == (facts, key_holders.load()) and clock.monotonic() < valid_until:
        return
    with shared_state.locked(data_dir / "key-holders.lock"):
        record = _Turn(working, backup_count, state.key_ids).run()
        key_holders.save(record)
    valid_until = clock.monotonic() + RETRY_SECONDS if record.problem else math.inf
    _last_looks[data_dir] = (facts, record), valid_until


class _Turn:
    """One pass over the working disks.

    Args:
        former_key_ids: The IDs of further keys that this node has used. The shares of any other key
            stay, because they may be all that is left of an earlier node.
    """

    def __init__(
        self, disks: list[Disk], backup_count: int, former_key_ids: Collection[str]
    ) -> None:
        self._disks, self._backup_count = disks, backup_count
        self._keys = list(secretbox.node_secrets())
        self._own_key_ids = {*former_key_ids, *map(_id_of, self._keys)}
        self._files: dict[Disk, dict[Path, Share | None]] = {}
        self._problems: dict[str, str] = {}

    def run(self) -> Record:
        """Write the shares that are wanted, erase all else, and return what the disks have."""
        for disk in self._disks:
            with suppress(_DiskFailed):
                self._files[disk] = self._on(disk, share_files.read)
        wanted, kept = self._ensure_split()
        if wanted.threshold and not kept:
            return Record(problem=self._problem())
        if not kept and settings.RS3GW_HAS_OWN_KEY:
            generated_key.store(settings.RS3GW_DATA_DIR, settings.SECRET_KEY)
        holder_ids = [disk.id for drive in wanted.drives for disk in drive]
        for disk in self._files:
            with suppress(_DiskFailed):
                kept_here = kept if disk.id in holder_ids else None
                self._on(disk, partial(self._erase_shares, self._files[disk], kept_here))
                self._on(disk, partial(self._erase_whole_key, is_shared=bool(kept)))
        return Record(threshold=wanted.threshold, disk_ids=holder_ids, problem=self._problem())

    def _ensure_split(self) -> tuple[Wanted, Split | None]:
        """Find or write a split as it is wanted. Each failure leaves out one more disk."""
        while True:
            wanted = key_holders.wanted(self._backup_count, self._unusable_ids())
            if not wanted.drives:
                return wanted, None
            with suppress(_DiskFailed):
                return wanted, self._fitting_split(wanted) or self._write_split(wanted)

    def _unusable_ids(self) -> set[str]:
        """Return the disks that have failed in this turn, or that have begun to work during it."""
        usable = {disk.id for disk in self._files} - self._problems.keys()
        return {disk.id for disk in disk_list.all_disks()} - usable

    def _shares_on(self, disk_id: str) -> list[Share]:
        files = next(files for disk, files in self._files.items() if disk.id == disk_id)
        return [share for share in files.values() if share]

    def _fitting_split(self, wanted: Wanted) -> Split | None:
        """Return the newest split of the node's keys that has exactly one share on each drive."""
        for split, keys in key_shares.combine(self._all_shares()).items():
            indexes = [{self._index_on(disk, split) for disk in drive} for drive in wanted.drives]
            distinct = set().union(*indexes) - {None}
            is_spread = all(len(one) == 1 for one in indexes) and len(distinct) == len(indexes)
            is_as_wanted = split.threshold == wanted.threshold and {*split.disks} <= wanted.disk_ids
            if keys == self._keys and is_spread and is_as_wanted:
                return split
        return None

    def _index_on(self, disk: Disk, split: Split) -> int | None:
        return next((one.index for one in self._shares_on(disk.id) if one.split == split), None)

    def _all_shares(self) -> list[Share]:
        return [share for disk in self._files for share in self._shares_on(disk.id)]

    def _write_split(self, wanted: Wanted) -> Split:
        shares = key_shares.split(
            self._keys,
            count=len(wanted.drives),
            threshold=wanted.threshold,
            serial=1 + max((share.split.serial for share in self._all_shares()), default=0),
            key_id=_id_of(settings.SECRET_KEY),
            disks=sorted(wanted.disk_ids),
        )
        by_id = {
            disk.id: share
            for drive, share in zip(wanted.drives, shares, strict=True)
            for disk in drive
        }
        # A disk without a share may be one that cannot be written. Then the others are spared.
        for disk in sorted(self._files, key=lambda disk: len(self._shares_on(disk.id))):
            if share := by_id.get(disk.id):
                self._on(disk, partial(share_files.write, share=share))
                self._files[disk][share_files.path_of(Path(disk.path), share)] = share
        return shares[0].split

    def _erase_shares(
        self, files: Mapping[Path, Share | None], kept: Split | None, _folder: Path
    ) -> None:
        for file, share in files.items():
            if share is None or (share.split != kept and share.split.key_id in self._own_key_ids):
                shred(file)

    def _erase_whole_key(self, folder: Path, *, is_shared: bool) -> None:
        """Erase the file with this node's key, unless the node or its settings may need it.

        Stored by 0.6.0: `rs3gw server` has copied that file to each disk with a backup.
        """
        is_data_directory = path_checks.exists(folder / identity.FILE_NAME)
        if is_data_directory and not (is_shared and settings.RS3GW_HAS_OWN_KEY):
            return
        with suppress(UnicodeDecodeError):
            if generated_key.read(folder) in ("", *self._keys):
                shred(folder / generated_key.FILE_NAME)

    def _on[T](self, disk: Disk, work: Callable[[Path], T]) -> T:
        """Call `work` with the folder of a disk, in a thread of that disk."""
        folder = disk_folder(disk)

        def work_if_mounted() -> T:
            folder.require_mounted()
            return work(Path(disk.path))

        try:
            return folder.run(work_if_mounted)
        except OSError as error:
            problem = f"The share of the node's key on {disk.path} cannot be renewed: {error}"
            logger.warning("%s", problem)
            self._problems[disk.id] = problem
            raise _DiskFailed from None

    def _problem(self) -> str:
        return next(iter(self._problems.values()), "")


def keys_on(disks: Collection[str]) -> list[str]:
    """Return the secret keys of the node that most of these disks belong to; [] if too few do."""
    shares: list[Share] = []
    whole_keys: list[str] = []
    for disk in map(Path, disks):
        with suppress(OSError):
            shares += share_files.shares_in(disk)
        # Stored by 0.6.0: the disks of `rs3gw server` have the whole key.
        with suppress(OSError, UnicodeDecodeError):
            whole_keys += filter(None, [generated_key.read(disk)])
    if not (opened := key_shares.combine(shares)):
        return sorted(set(whole_keys), key=whole_keys.count)[-1:]
    counts = Counter(share.split for share in shares)
    own_disks = set(max(counts, key=lambda split: (counts[split], split in opened)).disks)
    return [key for split, keys in opened.items() if own_disks & {*split.disks} for key in keys]


def _id_of(secret_key: str) -> str:
    """Return the ID that the backups under this secret key have too."""
    return journal_keys.of_disk_key(index_copies.key(secret_key)).id
