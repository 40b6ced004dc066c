"""One scheduled backup of the region, on the node whose turn it is."""

import hashlib
import logging
from collections.abc import Iterator
from contextlib import ExitStack, closing, suppress
from itertools import islice
from typing import Any

from replication.log import bodies
from replication.repair.anti_entropy import missing_events
from rs3gw.backup import folder_mounts, scheduling, services
from rs3gw.backup.core.backup_format import BackupError, DamagedFile
from rs3gw.backup.core.region_format import Head, HeadName, Index
from rs3gw.backup.destinations import Destination
from rs3gw.backup.packs import expiry
from rs3gw.backup.packs.pack_catalog import open_catalog
from rs3gw.backup.packs.pack_claims import Claim
from rs3gw.backup.packs.pack_set import PackSet
from rs3gw.backup.packs.pack_store import Store
from rs3gw.backup.region import backup_sources, trial_restore
from rs3gw.backup.region.index_snapshot import IndexSnapshot, empty_snapshot
from rs3gw.backup.scheduled_run import Run
from rs3gw.backup_status import node_backups
from rs3gw.backup_status.core.backup_plans import DAY_SECONDS
from rs3gw.backup_status.core.backup_states import BackupState
from rs3gw.common import clock, identity
from rs3gw.common.connection_errors import printable
from rs3gw.common.crypto import named_keys
from rs3gw.storage.errors import StorageError

logger = logging.getLogger(__name__)
CHECK_ALL_SECONDS = 30 * DAY_SECONDS
TRIAL_SECONDS = 7 * DAY_SECONDS
CATCH_UP_SECONDS_MAX = 30.0
LACKING_NAMED_MAX, LACKING_SHOWN_MAX = 1000, 5
# Lists of bodies. Small ones get packs of their own, because a restore reads those at once.
_SMALL, _LARGE, _FAILED_ONCE, _LACKING = "small", "large", "failed once", "lacking"


class RegionRun(Run):
    _cleanup_problem = ""

    def _back_up(self, destination: Destination, key: str) -> None:
        store, source = Store(destination, key, self.schedule.id), backup_sources.of(self.schedule)
        path, actor = backup_sources.catalog_path(source), identity.load().actor
        with ExitStack() as stack:
            catalog = stack.enter_context(open_catalog(path))
            owner = hashlib.sha256(f"{key} {actor}".encode()).hexdigest()[:16]
            if self.report.problem:
                self._make_room(store, owner)
            packs = PackSet(store, catalog, stack, owner=owner, between=self._go_on)
            self._begin(BackupState.CHECKING)
            packs.check_older_packs(self.schedule.interval_seconds / CHECK_ALL_SECONDS, self._count)
            backup_sources.offer(source, store.heads())
            with empty_snapshot(path.with_suffix(".index")) as snapshot:
                name, head = self._write(store, packs, snapshot)
            size_bytes, sent_bytes = packs.commit(name, head)
            if not self.schedule.is_s3:
                folder_mounts.record(self.schedule, str(name))
            notes = [*self._notes(packs, head), *self._delete_expired(store, packs, name, head)]
        backup_sources.offer(source, store.heads(), is_complete=not head.totals.damaged)
        problem = _problem(head) or self._cleanup_problem
        self._succeed(destination, size_bytes, notes, problem, sent_bytes=sent_bytes)
        if not 0 <= clock.now() - self.report.trial_passed_at < TRIAL_SECONDS:
            self._try_restore(name)

    def _make_room(self, store: Store, owner: str) -> None:
        """The last attempt may have found the destination full. What it has written stays."""
        with suppress(BackupError), closing(Claim(store, owner)) as claim:
            for name, head in islice(store.intact_heads(), 1):
                if _has_heard_most(head):
                    expiry.delete_expired(store, name, self._expired)
                claim.delete_unused_packs(before=name.made_at.timestamp())

    def _write(self, store: Store, packs: PackSet, index: IndexSnapshot) -> tuple[HeadName, Head]:
        self._begin(BackupState.WRITING)
        # No member deletes bodies while the report says that this backup runs.
        absent = missing_events.catch_up_with_members(CATCH_UP_SECONDS_MAX, self._pause)
        name = self._new_name(store)
        manifest = _manifest(name, absent)
        with closing(index.take()) as sizes:
            for size_bytes in sizes:
                self._count(size_bytes)
        packs.add_blocks(index.blocks())
        self._send_new_bodies(store.destination, packs, index)
        manifest |= index.room_needed()
        manifest["lacking"] = index.objects_of(_LACKING, LACKING_NAMED_MAX)
        outline = Index(version_count=index.version_count, columns=index.columns)
        return name, Head(manifest=manifest, totals=index.totals(_LACKING), index=outline)

    def _new_name(self, store: Store) -> HeadName:
        taken = store.heads()
        while (name := store.name_at(clock.utcnow())) in taken:
            self._pause(0.2)
        self._update(file=str(name))
        return name

    def _send_new_bodies(self, place: Destination, packs: PackSet, index: IndexSnapshot) -> None:
        new_bytes = 0
        for body in index.bodies():
            if not packs.use_body(body[0]):
                index.add_to(_SMALL if bodies.is_inline(body[1]) else _LARGE, body)
                new_bytes += body[1]
        # Perhaps only the usual node has a disk at that folder.
        is_makeshift = (
            self.report.node_id != self.schedule.node_id and place.shares_disk_with_index()
        )
        place.require_room(2 * new_bytes if is_makeshift else new_bytes)
        packs.compact(index.names)
        self._begin(BackupState.WRITING, new_bytes)
        for listed in (_SMALL, _LARGE, _FAILED_ONCE):
            for body in index.listed(listed):
                if not self._send(packs, *body):
                    index.add_to(_LACKING if listed == _FAILED_ONCE else _FAILED_ONCE, body)
            packs.end_pack()

    def _send(self, packs: PackSet, sha256: str, size_bytes: int) -> bool:
        with suppress(StorageError):
            chunks = bodies.read_body_range(sha256, size_bytes, 0, size_bytes)
            return packs.add_body(sha256, size_bytes, self._counted(chunks))
        return False

    def _notes(self, packs: PackSet, head: Head) -> Iterator[str]:
        if packs.damaged:
            logger.error("packs are missing or damaged: %s", ", ".join(sorted(packs.damaged)))
            yield (
                f"Older packs were missing or damaged: {len(packs.damaged):,}, such as "
                f"{min(packs.damaged)}. This backup does not use them. Check the destination."
            )
        if absent := head.manifest["absent_nodes"]:
            yield f"It lacks any changes that only {', '.join(absent)} had."
        if not self.schedule.is_s3 and len(head.manifest["nodes"]) > 1:
            yield f"Unless the nodes share that folder, only {self.report.node_id} has it."

    def _delete_expired(
        self, store: Store, packs: PackSet, name: HeadName, head: Head
    ) -> Iterator[str]:
        """Yield a note if that fails: a destination may forbid deletes on purpose."""
        if not _has_heard_most(head):
            yield "Older backups were not deleted, because most nodes did not answer."
            return
        try:
            expiry.delete_expired(store, name, self._expired)
            packs.delete_unused_packs()
        except DamagedFile as error:
            self._cleanup_problem = f"{error.name} is damaged. No packs expire until you delete it."
        except BackupError as error:
            yield f"Older backups were not deleted. {error.message}"

    def _try_restore(self, name: HeadName) -> None:
        own = scheduling.secrets_of(self.schedule)
        try:
            if trial_restore.run(self.schedule, own, name, self.must_stop):
                keys = named_keys.service().labels_in_use() if named_keys.exist() else []
                self._update(trial_passed_at=clock.now(), needed_keys=tuple(keys))
        except BackupError as error:
            problem = f"The trial restore has failed. {error.message} {self.report.problem}"
            self._end(BackupState.DONE, problem.strip())


def _manifest(name: HeadName, absent: list[str]) -> dict[str, Any]:
    manifest = services.with_secrets(services.new_manifest(has_bodies=True, has_index=True))
    return manifest | {
        "created_at": name.made_at.isoformat(),
        "nodes": node_backups.node_ids(),
        "absent_nodes": absent,
    }


def _has_heard_most(head: Head) -> bool:
    return 2 * len(head.manifest["absent_nodes"]) <= len(head.manifest["nodes"])


def _problem(head: Head) -> str:
    if not head.totals.damaged:
        return ""
    first = ", ".join(printable(one)[:120] for one in head.manifest["lacking"][:LACKING_SHOWN_MAX])
    return (
        f"It is incomplete. Files that no running node can read: {head.totals.damaged:,}, of "
        f"objects such as {first}. Start the nodes that are down, or delete those versions, and "
        "back up again. `rs3gw backup verify` lists them. The last complete backup stays."
    )
