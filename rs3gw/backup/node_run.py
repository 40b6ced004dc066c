"""One scheduled backup of a node as a file: writes it, reads it back, and deletes expired ones."""

from collections.abc import Iterable, Iterator
from contextlib import closing, nullcontext, suppress

from django.db.models import Sum

from rs3gw.backup import (
    body_inventory,
    chunk_reader,
    expired_backups,
    folder_mounts,
    restored_schedules,
    services,
)
from rs3gw.backup.backup_encryption import BackupKey, WrongKey
from rs3gw.backup.core import unfinished_imports
from rs3gw.backup.core.backup_format import BackupError, DamagedBackup
from rs3gw.backup.core.backup_names import Series
from rs3gw.backup.destinations import Destination
from rs3gw.backup.scheduled_run import Run
from rs3gw.backup_status import node_backups, other_instances
from rs3gw.backup_status.core import retention
from rs3gw.backup_status.core.backup_plans import Contents, Schedule
from rs3gw.backup_status.core.backup_states import BackupState, Report
from rs3gw.bodies import body_holders
from rs3gw.common import clock, identity
from rs3gw.storage.disks import backup_holds, collector_lock
from rs3gw.storage.models import ObjectVersion


class NodeRun(Run):
    def __init__(self, schedule: Schedule, before: Report, order_id: str) -> None:
        super().__init__(schedule, before, order_id)
        line = other_instances.own_line()
        self._series = Series(identity.load().node_id, schedule.contents, schedule.id, line)
        self._interrupted_file = "" if before.state is BackupState.DONE else before.file
        self._update(file=self._series.name_at(clock.utcnow()))

    def _back_up(self, destination: Destination, key: str) -> None:
        contents = self.schedule.contents
        if self._series.includes(self._interrupted_file):
            with suppress(BackupError):
                destination.discard_unfinished(self._interrupted_file)
        if self.report.problem and self.report.last:
            # The last attempt may have found the destination full.
            with suppress(BackupError):
                self._note_lines(self._series.of_all_lines(destination.sizes()))
                self._delete_expired(destination, self.report.last.file)
        self._prepare(destination)
        earlier = self._series.of_all_lines(destination.sizes())
        if self._note_lines(earlier) and earlier:
            self._require_current_key(destination, earlier[-1], key)
        if self.report.file in earlier:
            raise BackupError(f"{self.report.file} exists already. Check the node's clock.")
        stream = services.BackupStream(
            BackupKey(key, is_passphrase=False),
            has_bodies=contents is Contents.EVERYTHING,
            has_index=contents is Contents.INDEX,
        )
        with collector_lock.pause_collection() if contents is Contents.INDEX else nullcontext():
            self._write_and_check(destination, stream)
            if contents is Contents.INDEX:
                backup_holds.hold(self.schedule.id, stream.needed_files)
        if not self.schedule.is_s3:
            folder_mounts.record(self.schedule, self.report.file)
        if contents is Contents.EVERYTHING:
            self._record_losses(stream, earlier)
        self._finish(destination, stream)

    def _require_current_key(self, destination: Destination, newest: str, key: str) -> None:
        if not restored_schedules.has_restored_key(self.schedule):
            return
        try:
            with suppress(DamagedBackup), chunk_reader.as_file(destination.read(newest)) as file:
                services.read_manifest(file, BackupKey(key, is_passphrase=False))
        except WrongKey:
            raise restored_schedules.waiting_for_key(self.schedule) from None

    def _write_and_check(self, destination: Destination, stream: services.BackupStream) -> None:
        name = self.report.file
        self._begin(BackupState.WRITING, self._expected_bytes())
        with closing(stream.chunks()) as chunks:
            destination.write(name, self._counted(chunks), self.report.total_bytes)
        self._begin(BackupState.CHECKING, self.report.done_bytes)
        try:
            _check(self._counted(destination.read(name)), stream)
        except Exception:
            # It must not count as one of those to keep.
            with suppress(BackupError):
                destination.delete(name)
            raise

    def _expected_bytes(self) -> int:
        last = self.report.last
        last_bytes = last.size_bytes if last and self._series.includes(last.file) else 0
        if self.schedule.contents is not Contents.EVERYTHING:
            return last_bytes
        nodes = len(node_backups.node_ids())
        copies: int = min(body_holders.replication_factor() or nodes, nodes)
        region_bytes: int = ObjectVersion.objects.aggregate(size=Sum("size_bytes", default=0))[
            "size"
        ]
        return max(last_bytes, region_bytes * copies // nodes)

    def _record_losses(self, stream: services.BackupStream, earlier: Iterable[str]) -> None:
        report, previous = self.report, max(earlier, default="")
        is_incomplete = stream.left_out or unfinished_imports.buckets_in(stream.summary.manifest)
        self._update(
            whole_file=report.whole_file if is_incomplete else report.file,
            losses=retention.losses_after(report.losses, stream.left_out, previous=previous),
        )

    def _finish(self, destination: Destination, stream: services.BackupStream) -> None:
        """Delete the expired backups, and report the new backup with its notes and problems."""
        size_bytes, damaged = self.report.total_bytes, len(stream.left_out)
        notes = [*self._limits(stream), *self._delete_expired(destination, self.report.file)]
        problem = ""
        if damaged:
            problem = (
                f"It is incomplete. Files that are damaged or missing were left out: {damaged:,}. "
                "The last backups that have them are kept. Get those objects out with "
                "`rs3gw backup open`, or delete them, and back up again."
            )
        importing = unfinished_imports.buckets_in(stream.summary.manifest)
        self._succeed(
            destination, size_bytes, notes, problem, sent_bytes=size_bytes, importing=importing
        )

    def _limits(self, stream: services.BackupStream) -> Iterator[str]:
        if self.schedule.contents is Contents.INDEX and (
            count := body_inventory.count_in_data_directory(stream.needed_files)
        ):
            yield f"Large objects that would be lost with the data directory: {count:,}."

    def _delete_expired(self, destination: Destination, newest: str) -> list[str]:
        """Return a note if that fails: a destination may forbid deletes on purpose."""
        spared = [self.report.whole_file, *self.report.losses.spared]
        try:
            names = self._series.of_all_lines(destination.sizes())
            if newest in names:
                for name in expired_backups.among(self.schedule.id, names, newest, spared):
                    destination.delete(name)
        except BackupError as error:
            return [f"Older backups were not deleted. {error.message}"]
        return []


def _check(chunks: Iterator[bytes], written: services.BackupStream) -> None:
    try:
        found = services.verify(chunk_reader.as_file(chunks), written.key)
    except BackupError as error:
        reason = error.message
        if isinstance(error, DamagedBackup):
            reason = f"The backup is damaged: {error.damage}. Check the destination's disk."
        raise BackupError(f"It was written, but could not be read back. {reason}") from None
    if found != written.summary:
        raise BackupError("The destination returns another backup than the one that was written.")
