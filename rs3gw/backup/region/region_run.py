"""One scheduled backup of the region, on the node whose turn it is."""

import logging
from collections.abc import Iterator
from contextlib import closing, contextmanager, suppress
from typing import Any

from replication.bodies import body_reads
from replication.repair.anti_entropy import missing_events
from rs3gw.backup import folder_mounts, restored_schedules, scheduling, services
from rs3gw.backup.core.backup_format import BackupError, DamagedFile
from rs3gw.backup.core.region_format import Head, HeadName, Index, newest_first
from rs3gw.backup.destinations import Destination
from rs3gw.backup.packs.pack_set import PackSet
from rs3gw.backup.packs.pack_store import Store
from rs3gw.backup.region import backup_sources, trial_restore
from rs3gw.backup.region.backup_care import Care
from rs3gw.backup.region.index_snapshot import IndexSnapshot, empty_snapshot
from rs3gw.backup.scheduled_run import Run
from rs3gw.backup_status import node_backups, other_instances
from rs3gw.backup_status.core.backup_plans import DAY_SECONDS
from rs3gw.backup_status.core.backup_states import BackupState
from rs3gw.common import clock
from rs3gw.common.connection_errors import printable
from rs3gw.common.crypto import named_keys
from rs3gw.storage.errors import StorageError

logger = logging.getLogger(__name__)
TRIAL_SECONDS = 7 * DAY_SECONDS
CATCH_UP_SECONDS_MAX = 30.0
LACKING_NAMED_MAX, LACKING_SHOWN_MAX = 1000, 5
# Lists of bodies. Small ones get packs of their own, because a restore reads those at once.
_SMALL, _LARGE, _FAILED_ONCE, _LACKING = "small", "large", "failed once", "lacking"


class RegionRun(Run):
    def _back_up(self, destination: Destination, key: str) -> None:
        care = Care(self.schedule, destination, self._count)
        self._check_and_prepare(care)
        damaged = care.damaged()
        path = backup_sources.catalog_path(backup_sources.of(self.schedule))
        with care.writing() as packs:
            with empty_snapshot(path.with_suffix(".index")) as snapshot:
                name, head = self._write(care.store, packs, snapshot)
            size_bytes, sent_bytes = packs.commit(name, head)
        if not self.schedule.is_s3:
            folder_mounts.record(self.schedule, str(name))
        notes, problems = self._look_after_older(care, name, damaged)
        problem = " ".join(filter(None, [_problem(head), *problems]))
        notes += self._notes(head)
        self._succeed(destination, size_bytes, notes, problem, sent_bytes=sent_bytes)
        if not 0 <= clock.now() - self.report.trial_passed_at < TRIAL_SECONDS:
            self._try_restore(name)

    def _check_and_prepare(self, care: Care) -> None:
        """Check the kept backups and make room, also at a destination that takes no writes."""
        destination = care.store.destination
        self._begin(BackupState.CHECKING)
        try:
            self._prepare(destination)
        except BackupError:
            with suppress(BackupError):
                if not self.schedule.is_s3:
                    folder_mounts.require_usual_disk(self.schedule)
                care.check(reads_packs=False)
                care.make_room()
            self._prepare(destination)
        heads = care.store.heads(of_any_key=True)
        if self._note_lines(list(map(str, heads))):
            self._require_may_begin_line(care.store, heads)
        care.check(reads_packs=True)
        if self.report.problem and self.report.attempts > 1:
            # The last attempt may have found the destination full.
            with suppress(BackupError):
                care.make_room()

    def _require_may_begin_line(self, store: Store, heads: list[HeadName]) -> None:
        schedule = self.schedule
        if heads and restored_schedules.is_restored_from_copy(schedule):
            raise restored_schedules.waiting_for_destination(schedule)
        if restored_schedules.has_restored_key(schedule):
            for source in backup_sources.earlier(schedule):
                with suppress(BackupError):
                    heads = heads + backup_sources.open_store(source).heads(of_any_key=True)
            if any(one.key_id != store.key_id for one in newest_first(heads, clock.utcnow())[:1]):
                raise restored_schedules.waiting_for_key(schedule)

    def _look_after_older(
        self, care: Care, name: HeadName, damaged: set[str]
    ) -> tuple[list[str], list[str]]:
        """Return notes and problems. The new backup is good whatever fails here."""
        notes: list[str] = []
        problems: list[str] = []
        self._begin(BackupState.CHECKING)
        with _noting(notes, "Older backups were not mended."):
            care.mend()
        care.check(reads_packs=False)
        self._update(mended=_mended(care, damaged))
        # A destination may forbid deletes on purpose.
        with _noting(notes, "Older backups were not deleted."):
            try:
                care.delete_expired(name)
                if care.misses_backups():
                    notes.append("No packs expire while a missing backup may still be put back.")
                else:
                    care.delete_unused_packs()
            except DamagedFile as error:
                problems.append(f"{error.name} is damaged. No packs expire until you delete it.")
        with _noting(problems, "Older files were not locked again; that needs PutObjectRetention."):
            care.extend_locks(name)
        care.check_former_destinations()
        return [*filter(None, [self.report.mended]), *notes], problems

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
        manifest["key_arns"] = sorted(index.key_arns)
        manifest["ended_lines"] = other_instances.ends(self.schedule)
        manifest["lacking"] = index.objects_of(_LACKING, LACKING_NAMED_MAX)
        outline = Index(version_count=index.version_count, columns=index.columns)
        return name, Head(manifest=manifest, totals=index.totals(_LACKING), index=outline)

    def _new_name(self, store: Store) -> HeadName:
        taken = store.heads()
        while (name := store.name_at(clock.utcnow(), other_instances.own_line())) in taken:
            self._pause(0.2)
        self._update(file=str(name))
        return name

    def _send_new_bodies(self, place: Destination, packs: PackSet, index: IndexSnapshot) -> None:
        new_bytes = 0
        for body in index.bodies():
            if not packs.use_body(body[0]):
                index.add_to(_SMALL if body_reads.is_inline(body[1]) else _LARGE, body)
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
            chunks = body_reads.read_body_range(sha256, size_bytes, 0, size_bytes)
            return packs.add_body(sha256, size_bytes, self._counted(chunks))
        return False

    def _notes(self, head: Head) -> Iterator[str]:
        if not head.has_heard_most:
            yield "Older backups were not deleted, because most nodes did not answer."
        if absent := head.manifest["absent_nodes"]:
            yield f"It lacks any changes that only {', '.join(absent)} had."
        if not self.schedule.is_s3 and len(head.manifest["nodes"]) > 1:
            yield f"Unless the nodes share that folder, only {self.report.node_id} has it."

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


@contextmanager
def _noting(lines: list[str], effect: str) -> Iterator[None]:
    try:
        yield
    except BackupError as error:
        lines.append(f"{effect} {error.message}")


def _mended(care: Care, damaged: set[str]) -> str:
    if care.bad_packs:
        logger.error("packs were missing or damaged: %s", ", ".join(sorted(care.bad_packs)))
    if not (mended := damaged & care.sound()):
        return ""
    return (
        f"Backups that were mended: {len(mended):,}. The destination had lost or damaged files, "
        f"such as {min(care.bad_packs or mended)}."
    )


def _problem(head: Head) -> str:
    if not head.totals.damaged:
        return ""
    first = ", ".join(printable(one)[:120] for one in head.manifest["lacking"][:LACKING_SHOWN_MAX])
    return (
        f"It is incomplete. Files that no running node can read: {head.totals.damaged:,}, of "
        f"objects such as {first}. Start the nodes that are down, or delete those versions, and "
        "back up again. `rs3gw backup verify` lists them. The last complete backup stays."
    )
