"""The first part of a scrub, and the only walk of files: each disk's worker reads its own.

The job's cursor has a position for each disk. A worker saves its position and adds its figures in
one transaction, so no `Turn` may write them meanwhile.
"""

import json
from concurrent.futures import Future, wait
from contextlib import suppress
from datetime import timedelta
from functools import partial
from typing import NamedTuple

from django.conf import settings

from cluster.rpc import peer_threads
from replication.models import HealingJob
from replication.models.jobs import RUNNABLE_STATES
from replication.repair.core.healing_schedule import pause_seconds, spare_seconds
from replication.repair.healing import queue_jobs, scrub_budget
from replication.repair.healing.scrub_budget import REGULAR_SCRUB
from rs3gw.bodies import body_queue
from rs3gw.bodies.census.rounds import try_lock
from rs3gw.bodies.core.body_placement import Load
from rs3gw.bodies.steps import checks
from rs3gw.common import check_hours, clock, database, stopping
from rs3gw.storage import commit
from rs3gw.storage.disks import body_locations, body_upkeep, disk_comparison, disk_priority
from rs3gw.storage.disks.body_folders import PREFIXES
from rs3gw.storage.disks.disk_threads import DiskTimeout
from rs3gw.storage.errors import BodyStoreDown

DISKS = "disks:"
# The cursor of release 0.3.0 has one hash for all disks.
_ONE_HASH = "file:"
RUN_SECONDS_MAX = 1800.0
SAVE_SECONDS = 5.0
POLL_SECONDS = 0.5
# Small files share a pause.
WORK_SECONDS_MIN = 0.1


class Position(NamedTuple):
    """The number of a directory, the last file that was read in it, and all bytes so far."""

    directory: int = 0
    last_name: str = ""
    size_bytes: int = 0


def is_under_way(job: HealingJob) -> bool:
    return not job.cursor or job.cursor.startswith((DISKS, _ONE_HASH))


def _positions(cursor: str) -> dict[str, Position]:
    if cursor.startswith(DISKS):
        return {d: Position(*at) for d, at in json.loads(cursor.removeprefix(DISKS)).items()}
    directory = sum(prefix < cursor.removeprefix(_ONE_HASH)[:2] for prefix in PREFIXES)
    return dict.fromkeys(body_locations.working_ids(), Position(directory))


def unread_disks(job: HealingJob) -> list[str]:
    """Return the working disks that a scrub has yet to finish."""
    if not is_under_way(job):
        return []
    done = {disk for disk, at in _positions(job.cursor).items() if at.directory == len(PREFIXES)}
    return [disk for disk in body_locations.working_ids() if disk not in done]


def waits_for_budget(job: HealingJob) -> bool:
    parts = unread_disks(job) or [scrub_budget.DATABASE]
    return all(scrub_budget.is_used_up(job, part) for part in parts) and not _is_hurried(job)


def may_run(job: HealingJob) -> bool:
    is_time = job.reason != REGULAR_SCRUB or check_hours.is_now() or _is_hurried(job)
    return is_time and job.state in RUNNABLE_STATES and not stopping.is_stopping()


def _is_hurried(job: HealingJob) -> bool:
    """Only `read_all` holds the lease while files are read."""
    return job.lease_until is not None and job.lease_until > clock.utcnow()


def pause_for(
    job: HealingJob, worked_seconds: float, tranquility: float, done_share: float
) -> float:
    """Return how long to rest after some work: less if the scrub would not end in time."""
    age_seconds = (clock.utcnow() - job.started_at).total_seconds()
    if job.reason == REGULAR_SCRUB:
        age_seconds += check_hours.pause_seconds_max()
    spare = spare_seconds(done_share, age_seconds, settings.RS3GW_SCRUB_INTERVAL_SECONDS)
    return min(spare, pause_seconds(worked_seconds, tranquility))


def read_all(job: HealingJob) -> None:
    """Read all disks without pauses, for the holder of the job's lease; `job` is kept current.

    A disk that the node's worker is reading stays with it.
    """
    ours = HealingJob.objects.filter(pk=job.pk, lease_token=job.lease_token)
    fields = [name for name in job.PROGRESS if name != "worked_seconds"]
    running: dict[str, Future[bool]] = {}
    try:
        while (disks := unread_disks(job)) and job.state in RUNNABLE_STATES:
            ours.update(lease_until=clock.utcnow() + timedelta(seconds=job.LEASE_SECONDS))
            for disk in set(disks).difference(running):
                work = partial(read_disk, job.pk, disk)
                running[disk] = peer_threads.start((f"scrub {disk}", "", ""), work)
            wait(running.values(), POLL_SECONDS)
            ended = [running.pop(disk).result() for disk in list(running) if running[disk].done()]
            if stopping.is_stopping():
                return
            if not all(ended):
                clock.sleep(POLL_SECONDS)
            job.refresh_from_db(fields=[*fields, "state"])
    finally:
        job.refresh_from_db(fields=fields)


def read_disk(job_id: int, disk_id: str) -> bool:
    """Go on with a disk, unless another thread does; return whether it is finished."""
    with try_lock(f"scrub {disk_id}") as is_ours, disk_priority.behind_clients():
        return is_ours and _DiskScrub(HealingJob.objects.get(pk=job_id), disk_id).run()


class _DiskScrub:
    def __init__(self, job: HealingJob, disk_id: str) -> None:
        self._job, self._disk_id = job, disk_id
        self._position = _positions(job.cursor).get(disk_id, Position())
        self._total_bytes = max(1, body_locations.contents_of(disk_id).size_bytes)
        self._began_at = self._polled_at = self._rested_at = self._saved_at = clock.monotonic()
        # What is not saved yet.
        self._read, self._damaged, self._problem = Load(), 0, ""
        self._used_bytes = 0

    def run(self) -> bool:
        try:
            with suppress(DiskTimeout):
                while self._position.directory < len(PREFIXES) and self._should_continue():
                    self._read_directory()
        finally:
            self._save()
        return self._position.directory == len(PREFIXES)

    def _read_directory(self) -> None:
        number, last_name, _ = self._position
        folder, prefix = body_locations.folder_of(self._disk_id), PREFIXES[number]
        try:
            bodies = disk_comparison.compare_prefix(self._disk_id, prefix, self._should_continue)
        except BodyStoreDown as error:
            self._problem = f"The S3 body store was not checked. {error.message}"
            bodies, number = [], len(PREFIXES) - 1
        except OSError as error:
            if folder is None or isinstance(error, DiskTimeout):
                raise
            self._problem = f"{folder.root}/blobs/{prefix} was not checked: {error.strerror}."
            bodies = []
        if bodies is None:
            return
        # The S3 body store is only listed: it checks its own bytes, and reading them costs money.
        names = [name for name, _ in bodies] if folder else []
        for name in names[names.index(last_name) + 1 if last_name in names else 0 :]:
            if not self._should_continue():
                return
            self._read_file(name)
            self._rest()
        self._position = self._position._replace(directory=number + 1, last_name="")

    def _read_file(self, name: str) -> None:
        folder = body_locations.folder_of(self._disk_id)
        reading = body_upkeep.verify_in_folder(folder, name) if folder else None
        if reading is None:
            # It was deleted or moved just now, unless the disk has failed.
            if self._disk_id not in body_locations.working_ids():
                raise DiskTimeout
            return
        if reading.problem and checks.quarantine(name, reading):
            self._damaged += 1
        elif reading.problem:
            body_queue.report_damage(name, body_locations.row_of(name)[1], reading.problem)
        self._read = self._read.plus(Load(1, reading.size_bytes))
        self._used_bytes += max(reading.size_bytes, scrub_budget.FILE_BYTES_MIN)
        size_bytes = self._position.size_bytes + reading.size_bytes
        self._position = self._position._replace(last_name=name, size_bytes=size_bytes)

    def _rest(self) -> None:
        now, share = clock.monotonic(), self._position.size_bytes / self._total_bytes
        if (worked_seconds := now - self._rested_at) < WORK_SECONDS_MIN:
            return
        seconds = pause_for(self._job, worked_seconds, settings.RS3GW_SCRUB_TRANQUILITY, share)
        while seconds > 0 and self._should_continue() and not _is_hurried(self._job):
            database.release_connections()
            clock.sleep(min(seconds, POLL_SECONDS))
            seconds -= POLL_SECONDS
        self._rested_at = clock.monotonic()

    def _should_continue(self) -> bool:
        now = clock.monotonic()
        if now - self._saved_at >= SAVE_SECONDS or self._damaged:
            self._save()
        if now - self._polled_at >= POLL_SECONDS:
            self._polled_at = now
            self._job.refresh_from_db(fields=["state", "lease_until", "cursor"])
        is_used_up = scrub_budget.is_used_up(self._job, self._disk_id, self._used_bytes)
        if is_used_up and not _is_hurried(self._job):
            return False
        is_wanted = may_run(self._job) and is_under_way(self._job)
        is_working = self._disk_id in body_locations.working_ids()
        return is_wanted and is_working and now - self._began_at < RUN_SECONDS_MAX

    def _save(self) -> None:
        def write() -> None:
            rows = HealingJob.objects.filter(pk=self._job.pk)
            job = rows.select_for_update().get()
            if not is_under_way(job):
                return
            scrub_budget.use(job, self._disk_id, self._used_bytes)
            rows.update(
                budget_used=job.budget_used,
                cursor=DISKS + json.dumps(_positions(job.cursor) | {self._disk_id: self._position}),
                done_bodies=job.done_bodies + self._read.bodies,
                done_bytes=job.done_bytes + self._read.size_bytes,
                damaged_bodies=job.damaged_bodies + self._damaged,
                last_error=self._problem or job.last_error,
            )
            queue_jobs.record_time(job)
            body_queue.add_to_counter("scrubbed", self._read.bodies, self._read.size_bytes)

        commit.run(write)
        scrub_budget.use(self._job, self._disk_id, self._used_bytes)
        self._used_bytes = 0
        self._read, self._damaged, self._saved_at = Load(), 0, clock.monotonic()
