"""Runs the background job that deletes MinIO's files after their objects were copied into rs3gw.

A node that starts on the drives of a stopped MinIO copies the objects into its own format, beside
MinIO's files. Afterwards an operator calls `start`, through the REST API or the admin, to free the
space. A worker then calls `work` again and again, each time for one time slice (a `Turn`). The job
has three phases:

1. `_WAITING_FOR_PROTECTION`: wait until the imported objects have all their replicas or
   erasure-coded pieces.
2. `_REMOVING`: walk the *catalog*, the list of all versions on MinIO's drives, in batches of keys.
   Verify each imported copy once more, and delete MinIO's files of the original.
3. `_RECORDING_LEFTOVERS`: note for the operator which files remain on the drives.

If a copy fails the verification, this job starts the *check* (`recheck`), another job that fetches
wrong or missing copies again. The removal waits for the check, and then starts over with phase 1.

The job is stored as a `HealingJob`, the model of the repair jobs, so the names of its counters do
not fit. `_remove_next_keys` says what they count here.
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
# The values of `job.phase`. The string `job.cursor` saves the position within the phase:
# - phase 1: an opaque token of `goal_progress` (see `_is_protected`);
# - phase 2: the JSON list `[bucket, last finished key]`;
# - phase 3: unused.
_WAITING_FOR_PROTECTION, _REMOVING, _RECORDING_LEFTOVERS = range(3)


def start(author: str) -> HealingJob:
    """Start the removal job, or continue an unfinished removal job, and return the job.

    Args:
        author: The name of the user who starts the job.

    Raises:
        ControlError: MinIO's files may not be removed now. The message says why.
    """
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
    """Run one turn of the background job that deletes MinIO's files of the imported objects.

    The turn ends when its time is used up, when the job has to wait, or when the job is finished.

    An obstacle, such as that MinIO has run on the drives again, is shown as the job's error. The
    job stays open, and the next turn tries again.
    """
    # `threads` reads the copies in parallel for their verification.
    job, threads = turn.job, JobThreads(turn)
    # Each round of the loop asks whether a check has run since the previous round began. The first
    # round looks back to the job's previous turn.
    round_began_at = job.worked_at or job.started_at
    while turn.should_continue():
        previous_round_began_at = round_began_at
        round_began_at = clock.utcnow()
        if job.phase != _RECORDING_LEFTOVERS and _has_check_run_since(previous_round_began_at):
            # The copies that the check has fetched again need their protection too, so the job
            # begins again. This repeats in every round until the check has ended, so nothing is
            # deleted meanwhile. The second walk retries the keys whose deletion has failed, so
            # their count (`damaged_bodies`) is reset.
            job.phase, job.cursor, job.damaged_bodies = _WAITING_FOR_PROTECTION, "", 0
        # Without an obstacle the text is "", which clears the job's error.
        obstacle = removal_plan.why_not_now()
        turn.set_error(obstacle)
        if obstacle:
            return
        if job.phase == _WAITING_FOR_PROTECTION:
            if not _is_protected(turn):
                return
            # No bucket has the name "", so `_remove_next_keys` will move on to the first bucket.
            job.phase, job.cursor = _REMOVING, json.dumps(["", ""])
        elif job.phase == _REMOVING:
            _remove_next_keys(turn, threads)
        else:
            _record_leftovers(turn)
            return
        turn.save()


def _has_check_run_since(since: datetime) -> bool:
    """Return whether a check of the copies is unfinished, or has ended after `since`."""
    checks = HealingJob.objects.filter(kind=JobKind.RECHECK)
    return checks.filter(Q(state__in=OPEN_STATES) | Q(finished_at__gte=since)).exists()


def _is_protected(turn: Turn[HealingJob]) -> bool:
    """Return whether the objects stored before this phase began have all their copies or pieces.

    Any obstacle to their protection is reported as the job's error.
    """
    if protection_goal.current() is None:
        # Nobody has said how many disks may fail, so there is nothing to wait for.
        return True
    # The first call, with the cursor "", returns a `mark` for what is stored at that moment.
    # Passing the mark back keeps later writes out of the count.
    progress = goal_progress.current(turn.job.cursor)
    turn.job.cursor = progress.mark
    if progress.obstacles:
        turn.set_error(f"The objects are not protected yet. {' '.join(progress.obstacles)}")
    return progress.is_done


def _remove_next_keys(turn: Turn[HealingJob], threads: JobThreads) -> None:
    """Verify the copies of the next batch of keys, delete MinIO's files, and advance the cursor.

    At the end of a bucket, this only moves the cursor to the next bucket or begins the last phase.

    The job keeps a key's files on purpose for two reasons:

    - MinIO's files are known to be needed, for example because the check has recorded a copy as
      missing or wrong. The key is skipped, which is no failure, and the cursor moves on.
    - A copy that was recorded as good fails the verification now. Then nothing of the whole batch
      is deleted, and the check is started.

    The job's counters have these meanings:

    - `done_bodies` and `dropped_bodies`: the number of removed versions;
    - `done_bytes`: the size of those versions;
    - `dropped_bytes`: the space that was freed on the drives;
    - `damaged_bodies`: the number of keys whose files could not be deleted.
    """
    job = turn.job
    bucket_name, last_key = json.loads(job.cursor)
    # The jobs that have copied the buckets from the drives, by the bucket's name.
    imports = {import_job.bucket: import_job for import_job in takeover_status.jobs()}
    start_at = minio_catalog.position_after(last_key)
    versions_of_each_key = minio_catalog.keys_from(bucket_name, start_at, KEYS_PER_STEP)
    if bucket_name not in imports or not versions_of_each_key:
        # There is nothing (more) to remove in this bucket.
        if later_buckets := [name for name in imports if name > bucket_name]:
            job.cursor = json.dumps([min(later_buckets), ""])
        else:
            job.phase = _RECORDING_LEFTOVERS
        return
    # The bucket is None if it was deleted here after its import.
    bucket = takeover_status.bucket_of(imports[bucket_name])
    removal = KeyRemoval(bucket_name, bucket, versions_of_each_key)
    if not removal.verify_copies(threads):
        # The check job fetches the failed copies again. The removal waits for the check, and then
        # begins again.
        recheck.check_again([bucket_name])
        recheck.start_if_needed()
        return
    # Wait until the database is flushed to disk, so that the copies survive a power loss once the
    # originals are deleted.
    database.wait_for_sync()
    # The verification has taken time, in which an obstacle may have appeared. `work` reports it.
    obstacle = removal_plan.why_not_now()
    if not obstacle:
        result = removal.remove()
        job.done_bodies += len(result.versions)
        job.dropped_bodies = job.done_bodies
        job.done_bytes += sum(version.size_bytes for version in result.versions)
        job.dropped_bytes += result.freed_bytes
        job.damaged_bodies += result.failed_keys
        versions_of_last_key = versions_of_each_key[-1]
        job.cursor = json.dumps([bucket_name, versions_of_last_key[0].key])


def _record_leftovers(turn: Turn[HealingJob]) -> None:
    """Record in the catalog which files remain on the drives, and end the job.

    Each remaining path becomes a *remark*, a note in the catalog for the operator. If the job is
    paused or cancelled meanwhile, this returns without ending the job.
    """
    # The catalog exists, or `work` would have met an obstacle.
    catalog_state = minio_catalog.state()
    assert catalog_state is not None
    minio_catalog.delete_remarks(minio_catalog.NOT_REMOVED)
    # A volume is the set of MinIO's drives.
    volume = open_drives.volume()
    # A missing drive keeps all its files, so a single remark names the whole drive.
    minio_catalog.add_remarks((minio_catalog.NOT_REMOVED, drive, "") for drive in volume.absent)
    for drive in volume.drives:
        for paths in _files_left(drive, "", catalog_state.buckets):
            if turn.is_halted():
                return
            minio_catalog.add_remarks(map(_not_removed_remark, paths))
    failed_keys = turn.job.damaged_bodies
    # This means that all files that may be deleted are gone. Files that were kept on purpose, or on
    # a missing drive, do not make it False.
    catalog_state.are_files_removed = not failed_keys
    minio_catalog.save_state(catalog_state)
    problem = (
        f"Keys whose files could not be deleted: {failed_keys:,}. Check that the drives can be "
        "written, and run `rs3gw takeover remove-files` as root."
    )
    turn.finish(problem if failed_keys else "")


def _not_removed_remark(path: str) -> tuple[str, str, str]:
    """Return the remark that a path, relative to its drive, was not removed.

    For example, `photos/a/xl.meta` gives `(NOT_REMOVED, "photos", "a/xl.meta")`.
    """
    # The catalog cannot store bytes of a file name that are not UTF-8, so they become "?".
    top_folder, _, rest = path.encode(errors="replace").decode().partition("/")
    return minio_catalog.NOT_REMOVED, top_folder, rest


def _files_left(drive: str, folder: str, buckets: Sequence[str]) -> Iterator[list[str]]:
    """Yield the paths that remain below a folder of a drive, and delete empty folders on the way.

    `folder` is relative to the drive and ends in "/"; it is "" for the top of the drive. The paths
    come in lists, one for each folder.

    At the top of the drive, only the folders of `buckets` are entered. Any other folder there, and
    any folder that cannot be listed, is yielded as a single path.
    """
    # `call_on_drive` calls a function with a time limit, and returns None if the drive hangs.
    entries = drive_reads.call_on_drive(drive, partial(_list_folder, f"{drive}/{folder}"))
    if entries is None:
        yield [folder or drive]
        return
    is_top = not folder
    subfolders = [name for name, is_folder in entries.items() if is_folder]
    folders_to_enter = [name for name in subfolders if name in buckets] if is_top else subfolders
    # `OWN_FOLDER` has this node's own files.
    ignored_names = (OWN_FOLDER, "lost+found") if is_top else ()
    if remaining := sorted(entries.keys() - {*folders_to_enter, *ignored_names}):
        yield [folder + name for name in remaining]
    for name in folders_to_enter:
        yield from _files_left(drive, f"{folder}{name}/", buckets)
    if not is_top and not entries:
        # `delete` also removes the parent folders that become empty.
        drive_reads.call_on_drive(drive, partial(file_deletion.delete, drive, [folder]))


def _list_folder(path: str) -> dict[str, bool] | None:
    """List a folder as a map from each name to whether it is a subfolder; None on an error."""
    found = {}
    try:
        with os.scandir(path) as entries:
            for entry in entries:
                # Restart the time limit, so that a large folder is not taken for a hanging drive.
                drive_reads.note_progress()
                found[entry.name] = entry.is_dir(follow_symlinks=False)
    except OSError:
        return None
    return found
