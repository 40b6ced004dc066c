"""Runs the job that deletes MinIO's files after their objects were copied into rs3gw.

The job has three phases. It waits until the copies are "protected", that is, have their redundant
copies or erasure-coded pieces. It then walks the catalog (the list of all versions on MinIO's
drives) in batches of keys, and lets `KeyRemoval` verify each copy once more and delete its
original. Finally it records which files remain.

A worker runs the job in time slices called "turns". The job is a `HealingJob`, whose counters are
reused: `done_bodies` and `dropped_bodies` count the removed versions, `dropped_bytes` the freed
room, and `damaged_bodies` the keys whose files could not be deleted.

The "check" is another job (see `recheck`). It compares the copies with the checksums that MinIO
recorded, and fetches wrong or missing copies again.
"""

import json
import os
from collections.abc import Iterator, Sequence
from datetime import datetime
from functools import partial

from django.db.models import Q

from replication.jobs import controls
from replication.jobs.turns import Turn
from replication.log.errors import ControlError
from replication.models import OPEN_STATES, HealingJob, JobKind, JobState
from replication.repair.protection import goal_progress, protection_goal
from rs3gw.common import clock, database
from rs3gw.common.environment.minio_drives import OWN_FOLDER
from rs3gw.importing.drives import (
    drive_reads,
    minio_catalog,
    open_drives,
    takeover_status,
)
from rs3gw.importing.takeover import file_deletion, recheck, removal_plan
from rs3gw.importing.takeover.job_threads import KEYS_PER_STEP, JobThreads
from rs3gw.importing.takeover.key_removal import KeyRemoval

# Why the job runs, as the list of jobs shows it.
REASON = "their objects are verified and protected here"
# The phases of the job. While the job waits for protection, its cursor is the opaque `mark` that
# `goal_progress` has last returned. While the job removes files, the cursor is the bucket and the
# last finished key, as JSON. The last phase records the files that remain.
_WAITING_FOR_PROTECTION, _REMOVING, _NAMING_WHAT_IS_LEFT = range(3)


def start(author: str) -> HealingJob:
    """Start the removal job, or resume the open job; raise `ControlError` if it may not run."""
    plan = removal_plan.current()
    if plan.obstacle:
        raise ControlError(plan.obstacle)
    if job := takeover_status.open_job(JobKind.REMOVAL):
        if job.state == JobState.PAUSED:
            controls.resume(job, author=author)
        return job
    totals = {"total_bodies": plan.versions, "total_bytes": plan.size_bytes}
    return controls.start_local(JobKind.REMOVAL, REASON, author=author, fields=totals)


def work(turn: Turn[HealingJob]) -> None:
    """Continue to delete MinIO's files until the job's turn ends or an obstacle appears."""
    job, threads = turn.job, JobThreads(turn)
    looked_at = job.worked_at or job.started_at
    while turn.should_continue():
        since, looked_at = looked_at, clock.utcnow()
        if job.phase != _NAMING_WHAT_IS_LEFT and _has_check_run(since):
            # The copies that the check has fetched again need their protection too.
            job.phase, job.cursor, job.damaged_bodies = _WAITING_FOR_PROTECTION, "", 0
        # This sets `job.last_error`, to "" if nothing stands in the way.
        turn.set_error(removal_plan.why_not_now())
        if job.last_error:
            return
        if job.phase == _WAITING_FOR_PROTECTION:
            if not _is_protected(turn):
                return
            job.phase, job.cursor = _REMOVING, json.dumps(["", ""])
        elif job.phase == _REMOVING:
            _remove_next_keys(turn, threads)
        else:
            _name_what_is_left(turn)
            return
        turn.save()


def _has_check_run(since: datetime) -> bool:
    """Return whether a check of the copies is open, or has ended after this time."""
    checks = HealingJob.objects.filter(kind=JobKind.RECHECK)
    return checks.filter(Q(state__in=OPEN_STATES) | Q(finished_at__gte=since)).exists()


def _is_protected(turn: Turn[HealingJob]) -> bool:
    """Return whether the objects stored before the job began have all their copies or pieces.

    Any obstacle to their protection is reported as the job's error.
    """
    if protection_goal.current() is None:
        return True
    progress = goal_progress.current(turn.job.cursor)
    turn.job.cursor = progress.mark
    if progress.obstacles:
        turn.set_error(f"The objects are not protected yet. {' '.join(progress.obstacles)}")
    return progress.is_done


def _remove_next_keys(turn: Turn[HealingJob], threads: JobThreads) -> None:
    """Verify the copies of the next batch of keys, delete MinIO's files, and advance the cursor.

    At the end of a bucket, this only moves the cursor to the next bucket or begins the last phase.
    """
    job = turn.job
    name, after = json.loads(job.cursor)
    imports = {one.bucket: one for one in takeover_status.jobs()}
    # Each element of `keys` is the list of one key's versions.
    keys = minio_catalog.keys_from(name, minio_catalog.position_after(after), KEYS_PER_STEP)
    if name not in imports or not keys:
        if later := [one for one in imports if one > name]:
            job.cursor = json.dumps([min(later), ""])
        else:
            job.phase = _NAMING_WHAT_IS_LEFT
        return
    removal = KeyRemoval(name, takeover_status.bucket_of(imports[name]), keys)
    if not removal.verify_copies(threads):
        # The check job fetches the failed copies again. The removal waits for the check, and then
        # begins again.
        recheck.check_again([name])
        recheck.start_if_needed()
        return
    # The copies and their records must survive a power loss before the originals are deleted.
    database.wait_for_sync()
    if not removal_plan.why_not_now():
        result = removal.remove()
        job.done_bodies = job.dropped_bodies = job.done_bodies + len(result.versions)
        job.done_bytes += sum(version.size_bytes for version in result.versions)
        job.dropped_bytes += result.freed_bytes
        job.damaged_bodies += result.failed_keys
        job.cursor = json.dumps([name, keys[-1][0].key])


def _name_what_is_left(turn: Turn[HealingJob]) -> None:
    """Record the files that remain on the drives as remarks in the catalog, and end the job."""
    state = minio_catalog.state()
    assert state is not None
    minio_catalog.delete_remarks(minio_catalog.NOT_REMOVED)
    volume = open_drives.volume()
    # A missing drive keeps all its files.
    minio_catalog.add_remarks((minio_catalog.NOT_REMOVED, drive, "") for drive in volume.absent)
    for drive in volume.drives:
        for paths in _files_left(drive, "", state.buckets):
            if turn.is_halted():
                return
            places = (path.encode(errors="replace").decode().partition("/") for path in paths)
            minio_catalog.add_remarks(
                (minio_catalog.NOT_REMOVED, top, rest) for top, _, rest in places
            )
    failed_keys = turn.job.damaged_bodies
    state.are_files_removed = not failed_keys
    minio_catalog.save_state(state)
    problem = (
        f"Keys whose files could not be deleted: {failed_keys:,}. Check that the drives can be "
        "written, and run `rs3gw takeover remove-files` as root."
    )
    turn.finish(problem if failed_keys else "")


def _files_left(drive: str, folder: str, buckets: Sequence[str]) -> Iterator[list[str]]:
    """Yield the paths that remain below a folder of a drive, and delete empty folders on the way.

    At the top of the drive, only the folders of `buckets` are entered. Any other folder there, and
    any folder that cannot be listed, is yielded as a single path.
    """
    entries = drive_reads.read_one(drive, partial(_list_folder, f"{drive}/{folder}"))
    if entries is None:
        yield [folder or drive]
        return
    below = [
        name for name, is_folder in entries.items() if is_folder and (folder or name in buckets)
    ]
    own = () if folder else (OWN_FOLDER, "lost+found")
    if left := sorted(entries.keys() - {*below, *own}):
        yield [folder + name for name in left]
    for name in below:
        yield from _files_left(drive, f"{folder}{name}/", buckets)
    if folder and not entries:
        drive_reads.read_one(drive, partial(file_deletion.delete, drive, [folder]))


def _list_folder(path: str) -> dict[str, bool] | None:
    """List a folder as a map from each name to whether it is a subfolder; None on an error."""
    found = {}
    try:
        with os.scandir(path) as entries:
            for entry in entries:
                drive_reads.note_progress()
                found[entry.name] = entry.is_dir(follow_symlinks=False)
    except OSError:
        return None
    return found
