"""What every scheduled backup has: a thread, progress, a bandwidth limit and a stop."""

import logging
import threading
from abc import ABC, abstractmethod
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace
from typing import Any

from django.db import connections

from replication.log.writes.register_writes import write_register
from rs3gw.backup import folder_mounts, scheduling
from rs3gw.backup.destinations import Destination
from rs3gw.backup_status import node_backups, other_instances
from rs3gw.backup_status.backup_registers import REPORTS, key_of
from rs3gw.backup_status.core import backup_lines, backup_states, import_notices
from rs3gw.backup_status.core.backup_health import IMPORTING_NAMED_MAX
from rs3gw.backup_status.core.backup_plans import Schedule
from rs3gw.backup_status.core.backup_states import SAME_DISK, BackupState, Checked, Report
from rs3gw.bodies.errors import TransferInterrupted
from rs3gw.bodies.transfers.rate_limiter import RateLimiter
from rs3gw.common import clock, identity
from rs3gw.common.errors import Rs3gwError

logger = logging.getLogger(__name__)
PROBLEM_CHARS_MAX = 1000
PACED_BYTES = 64 * 1024
REQUEST_BYTES_MAX = 4096


class Run(threading.Thread, ABC):
    """It has a thread of its own, as it can neither write nor see orders during its snapshot.

    Attributes:
        must_stop: Ends it at the next chunk.
    """

    def __init__(self, schedule: Schedule, before: Report, order_id: str) -> None:
        super().__init__(name="backup", daemon=True)
        self.schedule, self.must_stop = schedule, threading.Event()
        self._limit = RateLimiter(lambda: self.schedule.limit_bytes_per_second)
        self._before, self._done_bytes = before, 0
        self._report_key = key_of(schedule, identity.load().node_id)
        self._publishing = threading.Lock()
        self._report = replace(
            backup_states.begun_at(schedule, before, clock.now()),
            state=BackupState.WRITING,
            order_id=order_id,
            node_id=identity.load().node_id,
            attempts=before.attempts + 1,
            total_bytes=0,
        )

    @property
    def report(self) -> Report:
        """How far it is; other threads read it."""
        return replace(self._report, done_bytes=self._done_bytes)

    def is_taken_over(self) -> bool:
        """Return whether another member has reported since this one began the region's backup."""
        report = REPORTS.read(self._report_key) if self.schedule.is_regional else None
        return report is not None and report.node_id != self._report.node_id

    def publish(self) -> None:
        with self._publishing:
            if self.report != REPORTS.read(self._report_key) and not self.is_taken_over():
                write_register(REPORTS, self._report_key, self.report)

    def run(self) -> None:
        try:
            own = scheduling.secrets_of(self.schedule)
            destination = scheduling.destination_of(
                self.schedule, own.secret_key, pause=self._pause, throttle=self._paced
            )
            self._back_up(destination, own.key)
        except TransferInterrupted:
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
        self._update(
            state=state,
            problem=problem[:PROBLEM_CHARS_MAX],
            ended_at=clock.now(),
            attempts=self.report.attempts if state is BackupState.FAILED else 0,
        )

    @abstractmethod
    def _back_up(self, destination: Destination, key: str) -> None:
        """Write and check the backup, and call `_succeed`."""

    def _prepare(self, destination: Destination) -> None:
        destination.prepare()
        if not self.schedule.is_s3:
            folder_mounts.require_usual_disk(self.schedule)

    def _note_lines(self, names: list[str]) -> bool:
        """Record which installations have backups among `names`; return whether this one has none.

        A line is the series of backups of one installation. Call this before deleting any backup.
        """
        self._note_unknown(names)
        self._update(last_of_lines=other_instances.last_of_lines(names))
        return other_instances.own_line() not in map(backup_lines.line_of, names)

    def _note_unknown(self, names: list[str]) -> None:
        """Record a backup among `names` that is newer than the database, so that it is kept."""
        # In a cluster, an unknown backup is no sign of an old database: the members make the
        # region's backups in turn, and they bring an old database up to date.
        if self.schedule.is_regional and len(node_backups.node_ids()) > 1:
            return
        line, now = other_instances.own_line(), clock.now()
        if name := backup_states.newest_unknown(self.schedule, self._before, names, line, now):
            logger.warning("the backup %s is newer than this node's database, and stays", name)
            self._update(unknown_file=name, unknown_found_at=now)
            self.publish()

    def _update(self, **fields: Any) -> None:
        self._report = replace(self._report, **fields)

    def _begin(self, state: BackupState, total_bytes: int = 0) -> None:
        self._done_bytes = 0
        self._update(state=state, total_bytes=total_bytes)

    def _succeed(
        self,
        place: Destination,
        size_bytes: int,
        notes: list[str],
        problem: str,
        *,
        sent_bytes: int,
        importing: Sequence[str],
    ) -> None:
        """Record in the schedule's report that the backup is written and checked.

        Args:
            importing: The buckets that lack objects which an import had not copied yet.
        """
        notes = [*notes, *self._lasting_lines()]
        last = Checked(
            destination=self.schedule.destination,
            file=self.report.file,
            started_at=self.report.started_at,
            ended_at=clock.now(),
            size_bytes=size_bytes,
            sent_bytes=sent_bytes,
            importing_buckets=tuple(importing[:IMPORTING_NAMED_MAX]),
            notes=[SAME_DISK, *notes] if place.shares_disk_with_node() else notes,
        )
        logger.info("the backup %s is written and checked", last.file)
        self._update(last=last)
        of_imports = import_notices.with_advice(importing, import_notices.BACK_UP_AGAIN)
        self._end(BackupState.DONE, f"{of_imports} {problem}".strip())

    def _lasting_lines(self) -> Iterator[str]:
        """Yield the notes that explain why some backups are kept beyond the schedule's limit."""
        if backup_states.kept_through(self.schedule, self.report):
            yield (
                f"{self.report.unknown_file} was newer than this node's database, and may have "
                "objects that the node lacks. It and all earlier backups stay, until you run "
                f"`rs3gw backup schedule --name {node_backups.name_of(self.schedule.id)} --keep "
                f"{self.schedule.keep}` on a node."
            )
        own, ended = other_instances.own_line(), self.schedule.ended_lines
        if not all(backup_lines.may_expire(n, own, ended) for n in self.report.last_of_lines):
            name = node_backups.name_of(self.schedule.id)
            yield (
                "The backups of other instances of the region stay, until you run `rs3gw backup "
                f"take-over --name {name} --expire-others` on a node."
            )

    def _go_on(self) -> None:
        if self.must_stop.is_set():
            raise TransferInterrupted

    def _pause(self, seconds: float) -> None:
        self.must_stop.wait(seconds)
        self._go_on()

    def _count(self, size_bytes: int) -> None:
        self._go_on()
        self._done_bytes += size_bytes

    def _counted(self, chunks: Iterable[bytes]) -> Iterator[bytes]:
        for chunk in chunks:
            self._count(len(chunk))
            yield chunk

    def _paced(self, chunks: Iterable[bytes]) -> Iterator[bytes]:
        for chunk in chunks:
            # The requests that clean up after a stop are small.
            if self.schedule.limit_bytes_per_second and len(chunk) > REQUEST_BYTES_MAX:
                pieces = (chunk[at : at + PACED_BYTES] for at in range(0, len(chunk), PACED_BYTES))
                yield from self._limit.paced(pieces, self.must_stop.is_set)
            else:
                yield chunk
