"""One scheduled backup: writes it, reads it back, and deletes those that have expired."""

import logging
import threading
from collections.abc import Iterable, Iterator
from contextlib import closing, nullcontext, suppress
from dataclasses import replace

from django.conf import settings
from django.db import connections

from replication.models import JobKind
from replication.repair.healing import body_checks
from rs3gw.backup import body_inventory, chunk_reader, folder_mounts, scheduling, services
from rs3gw.backup.backup_encryption import BackupKey
from rs3gw.backup.core.backup_format import BackupError, DamagedBackup
from rs3gw.backup.core.backup_names import Series
from rs3gw.backup.destinations import Destination
from rs3gw.backup_status import node_backups
from rs3gw.backup_status.backup_registers import ORDERS, SCHEDULES, key_of
from rs3gw.backup_status.core import backup_states, retention
from rs3gw.backup_status.core.backup_plans import Contents, Schedule
from rs3gw.backup_status.core.backup_states import BackupState, Checked, Report
from rs3gw.common import clock, identity
from rs3gw.common.errors import Rs3gwError
from rs3gw.storage import backup_holds, unused_bodies

logger = logging.getLogger(__name__)
PROBLEM_CHARS_MAX = 1000


class _Stopped(Exception):
    pass


class Run(threading.Thread):
    """It has a thread of its own, as it can neither write nor see orders during its snapshot.

    Attributes:
        report: How far it is; other threads read it.
        must_stop: Ends it at the next chunk.
    """

    def __init__(self, schedule: Schedule, before: Report, order_id: str) -> None:
        super().__init__(name="backup", daemon=True)
        self.schedule, self.must_stop = schedule, threading.Event()
        self._series = Series(identity.load().node_id, schedule.contents, schedule.id)
        self._interrupted_file = "" if before.state is BackupState.DONE else before.file
        self.report = replace(
            before,
            state=BackupState.WRITING,
            order_id=order_id,
            file=self._series.name_at(clock.utcnow()),
            started_at=clock.now(),
            attempts=before.attempts + 1,
            done_bytes=0,
            total_bytes=0,
        )

    def run(self) -> None:
        try:
            self._back_up()
        except _Stopped:
            self._end(BackupState.STOPPED, self.report.problem)
        except Rs3gwError as error:
            logger.warning("the backup has failed: %s", error.message)
            self._end(BackupState.FAILED, error.message)
        except Exception as error:
            logger.exception("the backup has failed")
            problem = f"It ended with {type(error).__name__}. The worker's log has the details."
            self._end(BackupState.FAILED, problem)
        finally:
            connections.close_all()

    def _end(self, state: BackupState, problem: str) -> None:
        self.report = replace(
            self.report,
            state=state,
            problem=problem[:PROBLEM_CHARS_MAX],
            ended_at=clock.now(),
            attempts=self.report.attempts if state is BackupState.FAILED else 0,
        )

    def _back_up(self) -> None:
        own, contents = scheduling.secrets_of(self.schedule), self.schedule.contents
        destination = scheduling.destination_of(self.schedule, own.secret_key, pause=self._pause)
        destination.prepare()
        if not self.schedule.is_s3:
            folder_mounts.require_usual_disk(self.schedule)
        if self._series.includes(self._interrupted_file):
            with suppress(BackupError):
                destination.discard_unfinished(self._interrupted_file)
        earlier = self._series.times_of(destination.sizes())
        if self.report.file in earlier:
            raise BackupError(f"{self.report.file} exists already. Check the node's clock.")
        stream = services.BackupStream(
            BackupKey(own.key, is_passphrase=False),
            has_bodies=contents is Contents.EVERYTHING,
            has_index=contents is Contents.INDEX,
        )
        with unused_bodies.pause_collection() if contents is Contents.INDEX else nullcontext():
            self._write_and_check(destination, stream)
            if contents is Contents.INDEX:
                backup_holds.hold(self.schedule.id, stream.needed_files)
        if not self.schedule.is_s3:
            folder_mounts.record(self.schedule, self.report.file)
        if contents is Contents.EVERYTHING:
            self._record_losses(stream, earlier)
        self._finish(destination, stream)

    def _pause(self, seconds: float) -> None:
        if self.must_stop.wait(seconds):
            raise _Stopped

    def _write_and_check(self, destination: Destination, stream: services.BackupStream) -> None:
        name = self.report.file
        self.report = replace(self.report, total_bytes=self._expected_bytes())
        with closing(stream.chunks()) as chunks:
            destination.write(name, self._counted(chunks), self.report.total_bytes)
        size_bytes = self.report.done_bytes
        self.report = replace(
            self.report, state=BackupState.CHECKING, done_bytes=0, total_bytes=size_bytes
        )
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
        copies: int = min(settings.RS3GW_REPLICATION_FACTOR or nodes, nodes)
        region_bytes = body_checks.estimate_totals(JobKind.AUDIT)["total_bytes"]
        return max(last_bytes, region_bytes * copies // nodes)

    def _counted(self, chunks: Iterable[bytes]) -> Iterator[bytes]:
        for chunk in chunks:
            if self.must_stop.is_set():
                raise _Stopped
            self.report = replace(self.report, done_bytes=self.report.done_bytes + len(chunk))
            yield chunk

    def _record_losses(self, stream: services.BackupStream, earlier: Iterable[str]) -> None:
        report, previous = self.report, max(earlier, default="")
        self.report = replace(
            report,
            whole_file=report.whole_file if stream.left_out else report.file,
            losses=retention.losses_after(report.losses, stream.left_out, previous=previous),
        )

    def _finish(self, destination: Destination, stream: services.BackupStream) -> None:
        report, damaged = self.report, len(stream.left_out)
        notes = [*self._limits(destination, stream), *self._delete_expired(destination)]
        last = Checked(
            destination=self.schedule.destination,
            file=report.file,
            started_at=report.started_at,
            ended_at=clock.now(),
            size_bytes=report.total_bytes,
            notes=notes,
        )
        self.report = replace(report, last=last)
        logger.info("the backup %s is written and checked", report.file)
        problem = (
            f"It is incomplete. Files that are damaged or missing were left out: {damaged:,}. The "
            "last backups that have them are kept. Get those objects out with `rs3gw backup open`, "
            "or delete them, and back up again."
        )
        self._end(BackupState.DONE, problem if damaged else "")

    def _limits(self, destination: Destination, stream: services.BackupStream) -> Iterator[str]:
        if destination.shares_disk_with_index():
            yield "It is on the same disk as the data directory. Copy it to another machine."
        if self.schedule.contents is Contents.INDEX and (
            count := body_inventory.count_in_data_directory(stream.needed_files)
        ):
            yield f"Large objects that would be lost with the data directory: {count:,}."

    def _delete_expired(self, destination: Destination) -> list[str]:
        """Return a note if that fails: a destination may forbid deletes on purpose."""
        try:
            for name in self._expired(destination.sizes()):
                destination.delete(name)
        except BackupError as error:
            return [f"Older backups were not deleted. {error.message}"]
        return []

    def _expired(self, names: Iterable[str]) -> list[str]:
        # The schedule may have changed during the backup.
        schedule = {one.id: one for one in SCHEDULES.read_all().values()}.get(self.schedule.id)
        if schedule is None:
            return []
        order = ORDERS.read(key_of(schedule, self._series.node_id))
        return retention.expired(
            self._series.times_of(names),
            newest=self.report.file,
            keep=schedule.keep,
            now=clock.now(),
            promises=backup_states.promises(schedule, order),
            spared=[self.report.whole_file, *self.report.losses.spared],
        )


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
