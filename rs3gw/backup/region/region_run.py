"""One scheduled backup of the region, on the node whose turn it is."""

import logging
import math
from collections.abc import Iterator
from contextlib import contextmanager, nullcontext, suppress
from typing import Any

from replication.log.status.selectors import buckets_lacking_imported_objects
from replication.repair.anti_entropy import missing_events
from rs3gw.backup import folder_mounts, restored_schedules, scheduling, services
from rs3gw.backup.core.backup_format import BackupError, DamagedFile, DestinationFull
from rs3gw.backup.core.region_format import IMPORTING, Head, HeadName, Index, newest_first
from rs3gw.backup.destinations import Destination, using_reserve
from rs3gw.backup.packs.pack_set import PackSet
from rs3gw.backup.packs.pack_store import Store
from rs3gw.backup.region import backup_sources, body_sending, head_facts, trial_restore
from rs3gw.backup.region.backup_care import Care
from rs3gw.backup.region.index_copy import IndexCopy
from rs3gw.backup.scheduled_run import Run
from rs3gw.backup_status import node_backups, other_instances
from rs3gw.backup_status.core import read_budget
from rs3gw.backup_status.core.backup_plans import DAY_SECONDS, Schedule
from rs3gw.backup_status.core.backup_states import BackupState, Report
from rs3gw.common import clock
from rs3gw.common.connection_errors import printable
from rs3gw.common.crypto import named_keys
from rs3gw.storage.disks import body_references

logger = logging.getLogger(__name__)
TRIAL_SECONDS = 7 * DAY_SECONDS
CATCH_UP_SECONDS_MAX = 30.0
LACKING_SHOWN_MAX = 5
NEARLY_FULL = (
    "The destination is nearly full. Make room there, or keep only one backup for a while, "
    "which frees the room of deleted objects."
)


class RegionRun(Run):
    def __init__(self, schedule: Schedule, before: Report, order_id: str) -> None:
        super().__init__(schedule, before, order_id)
        self._update(holds_bodies=False)
        self._is_short_of_room = False
        self._compacted_at: float | None = None
        self._importing: set[str] = set()

    def _back_up(self, destination: Destination, key: str) -> None:
        """Check the older backups, write the new backup, expire old ones, and report the result.

        If the destination is full, this frees what it can and tries once more.
        """
        self._note_imports()
        # The budget for reading older backups shrinks with each attempt, so that all attempts
        # together read less than twice the budget of one backup.
        budget_bytes = read_budget.bytes_per_backup(self.schedule) / self.report.attempts**2
        care = Care(self.schedule, destination, self._count, budget_bytes)
        self._check_and_prepare(care)
        damaged = care.damaged()
        try:
            name, head, size_bytes, sent_bytes = self._write(care)
        except DestinationFull:
            self._is_short_of_room = True
            # A destination may forbid deletes on purpose.
            with suppress(BackupError):
                care.make_room()
                care.discard_attempt(self._compacted_at)
            name, head, size_bytes, sent_bytes = self._write(care)
        if not self.schedule.is_s3:
            folder_mounts.record(self.schedule, str(name))
        notes, problems = self._look_after_older(care, name, damaged)
        if self._is_short_of_room and not care.misses_backups():
            with _noting(notes, "The room of deleted objects was not freed."):
                size_bytes = care.shrink(name, head)
                if len(care.store.heads()) > 1:
                    notes.append(NEARLY_FULL)
        problem = " ".join(filter(None, [_problem(head), *problems]))
        notes += self._notes(head)
        self._succeed(
            destination,
            size_bytes,
            notes,
            problem,
            sent_bytes=sent_bytes,
            importing=head.importing_buckets,
        )
        if not 0 <= clock.now() - self.report.trial_passed_at < TRIAL_SECONDS:
            self._try_restore(name, head)

    def _note_imports(self) -> None:
        """Remember the buckets whose import is unfinished now, for the backup's manifest.

        This runs when the backup begins and within each snapshot, so that the manifest also names
        an import that begins or ends in between.
        """
        self._importing |= buckets_lacking_imported_objects()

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
                self._note_lines(list(map(str, care.store.heads(of_any_key=True))))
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
        """Return notes and problems. Only damage to the new backup makes it fail."""
        notes: list[str] = []
        problems: list[str] = []
        self._begin(BackupState.CHECKING)
        with _noting(notes, "Older backups were not mended."):
            care.mend()
        care.check(reads_packs=False)
        if str(name) in care.damaged():
            raise BackupError("The destination has lost files during the backup. It is made again.")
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

    def _write(self, care: Care) -> tuple[HeadName, Head, int, int]:
        """Write the backup; return its name, its head, and the bytes of all and of new packs.

        An old backup can only expire once a new one exists. So if room is short, the new backup
        compacts no packs, and its index may use the destination's reserved space.
        """
        with care.writing() as packs:
            name, head = self._collect(care, packs)
            self._compacted_at = clock.now()
            with using_reserve(care.store.destination) if self._is_short_of_room else nullcontext():
                head = packs.finish(head, compacted=() if self._is_short_of_room else None)
                head = head_facts.added_to(head, packs)
                return name, head, *packs.commit(name, head)

    def _collect(self, care: Care, packs: PackSet) -> tuple[HeadName, Head]:
        """Copy the index and the bodies that it needs into packs; return the name and the head.

        The nodes keep deleting unused bodies meanwhile. If a needed body is gone, another round
        moves the backup on to a later snapshot. Only when the rounds stop getting shorter are the
        nodes asked to keep all bodies, for one last round.
        """
        index = IndexCopy(packs, self.schedule.id, self._pause)
        before_bytes = math.inf
        while True:
            name, manifest = self._copy_index(packs, index)
            may_borrow = self._is_short_of_room and _gives_room_back(care, packs, name)
            with using_reserve(care.store.destination) if may_borrow else nullcontext():
                new_bytes = self._send_new_bodies(packs)
                if not self._lacks_deleted_body(packs):
                    body_sending.send_rest(packs)
                    if not self._lacks_deleted_body(packs):
                        break
            if 2 * new_bytes > before_bytes:
                self._update(holds_bodies=True)
                self.publish()
            before_bytes = new_bytes
        self._update(holds_bodies=False)
        manifest["ended_lines"] = other_instances.ends(self.schedule)
        return name, Head(manifest=manifest, index=Index(columns=index.columns))

    def _lacks_deleted_body(self, packs: PackSet) -> bool:
        """Return whether a later moment would lack less."""
        uses = packs.catalog.uses
        if self.report.holds_bodies or not uses.wanted_amount()[0]:
            return False
        missing_events.catch_up_with_members(CATCH_UP_SECONDS_MAX, self._pause)
        return not all(body_references.is_referenced(sha256) for sha256, _ in uses.wanted())

    def _copy_index(self, packs: PackSet, index: IndexCopy) -> tuple[HeadName, dict[str, Any]]:
        self._begin(BackupState.WRITING)
        index.prepare()
        absent = missing_events.catch_up_with_members(CATCH_UP_SECONDS_MAX, self._pause)
        name = self._new_name(packs.inventory.store)
        manifest = _manifest(name, absent)
        index.take_snapshot(on_snapshot=self._note_imports)
        packs.settle()
        return name, manifest | {IMPORTING: sorted(self._importing)}

    def _new_name(self, store: Store) -> HeadName:
        # The last one may be missing there, and must stay known as that.
        taken = {*map(str, store.heads()), self.report.last and self.report.last.file}
        while str(name := store.name_at(clock.utcnow(), other_instances.own_line())) in taken:
            self._pause(0.2)
        self._update(file=str(name))
        return name

    def _send_new_bodies(self, packs: PackSet) -> int:
        """Return the size of those that were wanted."""
        place, (_, new_bytes) = (
            packs.inventory.store.destination,
            packs.catalog.uses.wanted_amount(),
        )
        # Perhaps only the usual node has a disk at that folder.
        is_makeshift = (
            self.report.node_id != self.schedule.node_id and place.shares_disk_with_index()
        )
        place.require_room(2 * new_bytes if is_makeshift else new_bytes)
        self._begin(BackupState.WRITING, new_bytes)
        body_sending.send_wanted(packs)
        return new_bytes

    def _notes(self, head: Head) -> Iterator[str]:
        if not head.has_heard_most:
            yield "Older backups were not deleted, because most nodes did not answer."
        if absent := head.manifest["absent_nodes"]:
            yield f"It lacks any changes that only {', '.join(absent)} had."
        if not self.schedule.is_s3 and len(head.manifest["nodes"]) > 1:
            yield f"Unless the nodes share that folder, only {self.report.node_id} has it."

    def _try_restore(self, name: HeadName, head: Head) -> None:
        own = scheduling.secrets_of(self.schedule)
        try:
            if trial_restore.run(self.schedule, own, name, self.must_stop):
                arns = head.manifest["key_arns"]
                keys = named_keys.service().labels_of(arns) if arns else []
                self._update(trial_passed_at=clock.now(), needed_keys=tuple(keys))
        except BackupError as error:
            problem = f"The trial restore has failed. {error.message} {self.report.problem}"
            self._end(BackupState.DONE, problem.strip())


def _gives_room_back(care: Care, packs: PackSet, name: HeadName) -> bool:
    """Return whether a backup will free at least the room that its new bodies take."""
    uses = packs.catalog.uses
    _, new_bytes = uses.wanted_amount()
    return not new_bytes or (new_bytes <= uses.unused_bytes() and care.is_only_one_kept(name))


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
