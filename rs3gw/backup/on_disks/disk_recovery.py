"""Recovers a node's lost database from its object disks: first the best backup, then the journal.

The database has the index, the metadata of all objects. A node without enough peers keeps an
encrypted backup of the index on several of its disks, with a journal of the later changes. A backup
is found by its head file, which has the manifest (facts about the node) and names the rest.

If the disks prove that no acknowledged write is missing, the recovered node simply goes on.
Otherwise there is a doubt, and the node is left unconfirmed: it deletes and sends nothing until an
operator confirms it.

A backup's *serial* is the time at which it was made, in Unix seconds. Each change in the journal
has a *position*, a number that only grows. A backup's `JournalLink` says where the backup ends:
it has all changes up to the position `after`, and may have some up to `until`, which were made
while it was written. The link also says on how many disks the journal was kept (`copy_count`). A
backup's `Continuation` has the journal's records that follow it, and the position that they reach
(`end`).

A *disk* is a folder for objects, given by its path. A marker file in that folder has the disk's ID.
"""

import logging
import os
import tempfile
from collections.abc import Collection, Iterator, Sequence
from functools import cached_property, partial
from pathlib import Path
from typing import Any, NamedTuple

from django.conf import settings

from rs3gw.backup import newer_index, services, tables
from rs3gw.backup.backup_encryption import BackupKey, WrongKey
from rs3gw.backup.core.backup_format import BackupError, Totals
from rs3gw.backup.core.region_format import HeadName
from rs3gw.backup.destinations import FolderDestination
from rs3gw.backup.disk_layout import HEADS, STORE_ID, ended_serial, files_on
from rs3gw.backup.journal.journal_link import JournalLink
from rs3gw.backup.journal.replay import Continuation, FoundJournal
from rs3gw.backup.on_disks import key_sharing, recovered_node, recovered_takeover
from rs3gw.backup.packs.pack_store import Store, key_id
from rs3gw.backup.region import first_node
from rs3gw.backup.region.stored_backup import RegionBackup
from rs3gw.backup_status import index_copies
from rs3gw.backup_status.index_copies import Copy, State
from rs3gw.bodies import body_queue
from rs3gw.common import node_confirmation
from rs3gw.common.environment import silent_drives
from rs3gw.storage import rows
from rs3gw.storage.core.disk_states import WORKING_STATES, DiskState
from rs3gw.storage.disks import body_references, disk_probes, disk_stamps

logger = logging.getLogger(__name__)
READABLE_STATES = frozenset({*WORKING_STATES, DiskState.READ_ONLY})


class MayBeBehind(BackupError):
    """The disks do not prove that they have every write that their node has acknowledged."""


class _Source(NamedTuple):
    """The backup on the disk at the path `disk`, and what the journal on all disks adds to it."""

    disk: str
    backup: RegionBackup
    link: JournalLink
    continuation: Continuation


class Recovery:
    """The backups and the journal on a set of disks, from which `restore` recovers the node.

    The constructor reads the disks without changing them, and raises `BackupError` if it can open
    no backup.

    Args:
        disks: The paths of the disks.
        keys: The keys to try. Each may be the disks' key, or the node's secret key.
        preferred: The disks whose backups come first, because an outdated database has made the
            backups on the other disks.

    Attributes:
        backups: The backups that were opened. The first leads to the newest state.
    """

    def __init__(
        self, disks: Sequence[str], *keys: BackupKey, preferred: Collection[str] = ()
    ) -> None:
        self._disks = disks
        self._paths_by_id = {_id_of(path): path for path in disks}
        # `candidates` are a key as it was given, and cleaned of what may have been pasted with it.
        texts = [candidate.secret for key in keys for candidate in key.candidates()]
        # Try each text as the disks' key, and as a secret key from which that key is derived.
        derived_keys = [index_copies.key(text) for text in texts]
        disk_keys = [*texts, *derived_keys]
        found = [
            (disk, backup, JournalLink.of(backup.head.manifest))
            for disk, backup in _open_all(disks, disk_keys)
        ]
        # `found` has the newest backup first, so each disk gets the position of its newest backup.
        backup_ends = {disk: link.until for disk, _, link in reversed(found)}
        self._journal = FoundJournal(disks, disk_keys, backup_ends)
        # The preferred disks come first, and then the backups that the journal carries furthest.
        self._sources = sorted(
            (
                _Source(disk, backup, link, self._journal.continuation(link))
                for disk, backup, link in found
            ),
            key=lambda source: (source.disk not in preferred, -source.continuation.end),
        )
        self.backups = [source.backup for source in self._sources]

    def describe(self) -> dict[str, Any]:
        """Describe the best backup for `rs3gw setup`, with the fields of `finding.describe`."""
        manifest = self.backups[0].head.manifest
        # Cut the ISO time off after the seconds.
        made_at = manifest["created_at"][:19].replace("T", " ")
        journal_note = (
            ", and the journal since then" if self._sources[0].continuation.records else ""
        )
        found = f"Found the index of {manifest['node_id']} from {made_at} UTC{journal_note}."
        return {
            "file": ",".join(self._disks),
            "region": manifest["region"],
            "node_id": manifest["node_id"],
            "body_bytes": 0,
            "description": " ".join([found, *self._missing_disks()]),
        }

    def _missing_disks(self) -> Iterator[str]:
        """Yield a sentence that names the backup's disks which are neither here nor replaced."""
        # The paths that the disks had at the time of the backup, by disk ID.
        former_paths = self.backups[0].head.manifest["disk_paths"]
        # A path counts as replaced if it now has a disk that the backup does not know.
        replaced = {
            path
            for disk_id, path in self._paths_by_id.items()
            if disk_id and disk_id not in former_paths
        }
        absent = {former_paths[disk_id] for disk_id in former_paths.keys() - self._paths_by_id}
        missing = ", ".join(sorted(absent - replaced))
        if missing:
            yield f"Of its {len(former_paths)} disks, those that were at {missing} are missing."

    @cached_property
    def _intact(self) -> _Source | None:
        """The best source whose backup passes a full check; None if all are damaged."""
        return next((source for source in self._sources if _is_intact(source.backup)), None)

    def doubt(self) -> str:
        """Return why the node may have acknowledged changes that these disks lack; else ""."""
        if (source := self._intact) is None:
            return "Each backup on these disks is damaged."
        if source.continuation.doubt:
            return source.continuation.doubt
        # If as many disks are missing as the journal had copies, all its copies may be on them.
        missing_ids = set(source.link.working_disks) - self._paths_by_id.keys()
        if len(missing_ids) >= source.link.copy_count:
            return "More disks are missing than may fail, and they may have later changes."
        # Compare the database schema of the backup with that of this release.
        if source.backup.head.manifest["tables"] != tables.last_migrations():
            return "This index is from before an upgrade, and the node may have gone on after that."
        return ""

    def restore(
        self, *, is_replacing: bool, allows_damage: bool, must_be_whole: bool = False
    ) -> services.Summary:
        """Replace the node's database by the best intact backup and its journal.

        The node is left unconfirmed, unless it provably has every write that it has acknowledged.

        Args:
            is_replacing: Whether an existing node may be overwritten.
            allows_damage: Whether to restore a damaged backup as far as possible.
            must_be_whole: Whether to raise `MayBeBehind` instead of leaving the node unconfirmed.
        """
        self._require_configured_disks()
        if not is_replacing:
            first_node.require_unused_database()
        settings.RS3GW_DATA_DIR.mkdir(mode=0o700, parents=True, exist_ok=True)
        source, doubt = self._intact or self._sources[0], self.doubt()

        def read(restorer: services.Restorer) -> Totals:
            """Load backup and journal, inside the transaction that replaces the database."""
            nonlocal doubt
            totals = self._load(source, restorer, allows_damage=allows_damage)
            if not doubt and disk_stamps.has_newer_disk():
                doubt = "A disk has changed after the end of the journal."
            if doubt and must_be_whole:
                raise MayBeBehind(doubt)
            if not doubt:
                recovered_node.continue_journal(source.continuation.end)
            return totals

        # If the recovery is interrupted, the node stays unconfirmed for this reason.
        reason = node_confirmation.INTERRUPTED
        # With `saves_room`, SQLite writes the index only once, as the disk may be nearly full.
        summary, _ = services.replace_database(
            read, is_replacing=is_replacing, reason=reason, saves_room=True
        )
        summary.totals.damaged += self._report_lost_small_bodies()
        # The lost node may have been importing objects from MinIO's drives.
        recovered_takeover.adopt(source.backup.head.manifest)
        # Continue from the newest serial, because this machine's clock may be behind that of the
        # lost one.
        newest = max(backup.name for backup in self.backups)
        # The node's record of the backups on its disks.
        state = State(serial=_serial(newest), key_ids=[newest.key_id])
        if doubt:
            recovered_node.await_confirmation(state, doubt, self._journal.last_position())
        else:
            state.copies = self._backups_to_continue()
            recovered_node.resume_service(state, source.link)
        return summary

    def _report_lost_small_bodies(self) -> int:
        """Report the small bodies that neither journal nor backup has intact; return how many.

        They were damaged before the loss, so they are no reason for a doubt. The node looks for
        other copies as it does for any damaged body, and shows them as lost if there are none.
        """
        lost = {
            sha256: size_bytes
            for sha256, size_bytes in self._journal.damaged_bodies.items()
            if rows.read_inline(sha256) is None and body_references.is_referenced(sha256)
        }
        for sha256, size_bytes in lost.items():
            body_queue.report_damage(sha256, size_bytes, "the journal has no intact copy of it")
        return len(lost)

    def _require_configured_disks(self) -> None:
        """Raise `BackupError` unless all the disks are among those that this node is set to use."""
        configured = newer_index.own_paths()
        # Leave out the disks that do not answer, because resolving their paths would hang.
        resolved = set(map(os.path.realpath, silent_drives.leave_out(configured)))
        are_all_configured = all(
            disk in configured or os.path.realpath(disk) in resolved for disk in self._disks
        )
        if not are_all_configured:
            raise BackupError(
                f"Set RS3GW_BODY_DIRS={','.join(self._disks)} for this command and for the node."
            )

    def _load(self, source: _Source, restorer: services.Restorer, *, allows_damage: bool) -> Totals:
        """Pass the backup's rows to `restorer`, replay the journal, and load the small objects."""

        def replay() -> None:
            columns = source.backup.head.index.columns
            self._journal.replay(source.continuation.records, restorer.loader, columns)

        with tempfile.TemporaryDirectory(dir=settings.RS3GW_DATA_DIR) as folder:
            load = partial(source.backup.load, catalog_path=Path(folder, "packs"))
            # `may_fill` skips the check for free space, because the node may have no better place.
            return load(restorer, allows_damage=allows_damage, after_index=replay, may_fill=True)

    def _backups_to_continue(self) -> dict[str, Copy]:
        """Return, by disk ID, the backups that the journal can continue until new ones are made.

        Backups that were found damaged, and those without a journal, are left out.
        """
        ids_by_path = {path: disk_id for disk_id, path in self._paths_by_id.items()}
        # The search for `_intact` has found all sources before it damaged.
        usable = self._sources[self._sources.index(self._intact) :] if self._intact else []
        # If a disk has several backups, the best comes last and wins. `after` is 0 without journal.
        return {
            ids_by_path[source.disk]: Copy(
                made_at=_serial(source.backup.name), position=source.link.after
            )
            for source in reversed(usable)
            if source.link.after
        }


def shared_keys(disks: Sequence[str]) -> list[BackupKey]:
    """Return the keys that the shares on these disks give; [] if there are too few."""
    # A disk that cannot be read is reported by `Recovery`.
    readable = [disk for disk in disks if disk_probes.probe_path(disk).state in READABLE_STATES]
    return [BackupKey(key, is_passphrase=False) for key in key_sharing.keys_on(readable)]


def _id_of(disk: str) -> str:
    """Return the ID of the disk at a path, or "" if it has none; raise if it is unreadable."""
    probe = disk_probes.probe_path(disk)
    if probe.state not in READABLE_STATES:
        raise BackupError(
            f"{disk} cannot be used. {probe.problem} Mount it, or leave it out if the disk is lost."
        )
    return probe.marker.disk_id if probe.marker else ""


def _open_all(disks: Sequence[str], disk_keys: Sequence[str]) -> list[tuple[str, RegionBackup]]:
    """Open each backup that one of the keys fits; return disk and backup, the newest first."""
    # The name of a head has the ID of the key that opens it. `STORE_ID` is the same on all disks.
    keys_by_id = {key_id(disk_key, STORE_ID): disk_key for disk_key in disk_keys}
    heads = [
        (name, folder, disk)
        for name, folder, disk in _current_heads(disks)
        if name.key_id in keys_by_id
    ]
    if not heads:
        raise WrongKey(
            "These disks have too few shares of their node's key, and no other key fits. Name more "
            "of its disks. Or give --key-file its RS3GW_SECRET_KEY, or the key that "
            "`rs3gw backup disk-key` printed there."
        )
    backups, problem = [], ""
    for name, folder, disk in heads:
        store = Store(FolderDestination(str(folder)), keys_by_id[name.key_id], STORE_ID)
        try:
            backups.append((disk, RegionBackup(store, name)))
        except BackupError as error:
            problem = error.message
    if not backups:
        raise BackupError(f"No backup of the index on these disks can be read. {problem}")
    return backups


def _current_heads(disks: Sequence[str]) -> list[tuple[HeadName, Path, str]]:
    """Return name, folder and disk of each backup's head, the newest first.

    Backups that the node has declared obsolete ("ended") are left out.

    Raises:
        BackupError: No backup is left.
    """
    # The backups up to this serial are obsolete. It is 0 if none was ended.
    ended = 0
    heads: list[tuple[HeadName, Path, str]] = []
    for disk in disks:
        try:
            ended, files = max(ended, ended_serial([disk])), files_on(disk, HEADS)
        except OSError as error:
            # A recovery must go on without a failing disk.
            logger.warning("the backups on %s cannot be listed: %s", disk, error)
            continue
        # `among` parses the file's name, and returns nothing if it is not that of a head.
        heads += ((name, f.parent, disk) for f in files for name in HeadName.among([f.name]))
    current = [(name, folder, disk) for name, folder, disk in heads if _serial(name) > ended]
    if current:
        return sorted(current, reverse=True)
    if ended:
        raise BackupError(
            "These disks have no current backup of the index: their region got more nodes, or its "
            "protection was turned off. Let the machine join the region again with a token, or "
            "restore a backup with `rs3gw setup --restore`."
        )
    raise BackupError(
        f"There is no backup of the index on {', '.join(disks)}. A node keeps one, on some of its "
        "disks, if its region has no more nodes than disks may fail. Name all that are left, by "
        f"the folders that have {disk_probes.MARKER_NAME}, as a user who may read them."
    )


def _serial(name: HeadName) -> int:
    """Return a backup's serial, which is the time in its name, in Unix seconds."""
    return int(name.made_at.timestamp())


def _is_intact(backup: RegionBackup) -> bool:
    """Check a whole backup and return whether it is intact; log a warning if it is not."""
    try:
        backup.verify()
    except BackupError as error:
        logger.warning("one disk's backup is passed over: %s", error.message.splitlines()[0])
        return False
    return True
