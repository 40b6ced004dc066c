"""The job that removes MinIO's files, key by key, and names what it leaves.

The files of a key go only if each of its versions has a record that settles it. A copy that is
still here is read and compared once more, directly before its original is removed.
"""

import json
import os
from collections.abc import Iterator, Sequence
from functools import partial

from replication.jobs import controls
from replication.jobs.turns import Turn
from replication.log.errors import ControlError
from replication.models import HealingJob, JobKind, JobState, TakenState, TakenVersion
from replication.models.takeover import SETTLED_STATES
from replication.regions.importing.core import xl_meta
from replication.regions.importing.core.import_plan import ListedVersion
from replication.regions.importing.core.version_comparison import is_imported
from replication.regions.importing.drives import (
    copy_audit,
    drive_reads,
    minio_catalog,
    open_drives,
    scan,
    stored_copies,
    taken_versions,
    takeover_status,
)
from replication.regions.importing.drives.stored_copies import StoredCopy
from replication.regions.importing.takeover import file_deletion, recheck, removal_plan
from replication.regions.importing.takeover.core.removable_files import removable_files
from replication.regions.importing.takeover.job_threads import KEYS_PER_STEP, JobThreads
from replication.repair.protection import goal_progress, protection_goal
from rs3gw.common import database
from rs3gw.common.environment.minio_drives import OWN_FOLDER
from rs3gw.storage import commit
from rs3gw.storage.core.objects import WRONG_BYTES, Entry
from rs3gw.storage.models import Bucket

REASON = "their objects are verified and protected here"
# The phases of the job. Its cursor is a mark of `goal_progress` first, then a bucket and a key.
_WAITING_FOR_PROTECTION, _REMOVING, _NAMING = range(3)
# The versions of one key on MinIO's drives.
Key = Sequence[ListedVersion]


def start(author: str) -> HealingJob:
    """Start the removal, or resume the open one; raise `ControlError` if it may not run."""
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
    """Go on with the removal until the turn ends, or until something forbids it."""
    job, threads = turn.job, JobThreads(turn)
    while turn.should_continue():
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


def _is_protected(turn: Turn[HealingJob]) -> bool:
    """Return whether all that was stored when the job began has its copies or pieces."""
    if protection_goal.current() is None:
        return True
    progress = goal_progress.current(turn.job.cursor)
    turn.job.cursor = progress.mark
    if progress.obstacles:
        turn.set_error(f"The objects are not protected yet. {' '.join(progress.obstacles)}")
    return progress.is_done


def _remove_next_keys(turn: Turn[HealingJob], threads: JobThreads) -> None:
    job = turn.job
    name, after = json.loads(job.cursor)
    imports = {one.bucket: one for one in takeover_status.jobs()}
    keys = minio_catalog.keys_from(name, after and f"{after}\0", KEYS_PER_STEP)
    if name not in imports or not keys:
        if later := [one for one in imports if one > name]:
            job.cursor = json.dumps([min(later), ""])
        else:
            job.phase = _NAMING
        return
    records = taken_versions.of_keys(name, [versions[0].key for versions in keys])
    settled = _still_right(name, takeover_status.bucket_of(imports[name]), keys, records, threads)
    # What justifies the removal must survive a loss of power.
    database.wait_for_sync()
    if removal_plan.why_not_now():
        return
    for versions in settled:
        job.dropped_bytes += _remove_files(name, versions)
    newly_removed = [
        record
        for versions in settled
        for one in versions
        if not (record := records[one.key, one.version_id]).is_removed
    ]
    for record in newly_removed:
        record.is_removed = True
    taken_versions.save(newly_removed)
    job.done_bodies = job.dropped_bodies = job.done_bodies + len(newly_removed)
    job.done_bytes += sum(record.size_bytes for record in newly_removed)
    job.cursor = json.dumps([name, keys[-1][0].key])


def _still_right(
    name: str,
    bucket: Bucket | None,
    keys: Sequence[Key],
    records: taken_versions.Records,
    threads: JobThreads,
) -> list[Key]:
    """Return the keys whose versions are all settled, and whose copies here can still be read."""
    etags = {one.tag for versions in keys for one in versions}
    wrong = taken_versions.in_state(TakenState.WRONG).filter(etag__in=etags)
    # A client's wrong copy can be repaired only from these files.
    needed_etags = set(wrong.values_list("etag", flat=True))

    here = copy_audit.versions_here(bucket, [versions[0].key for versions in keys])

    def is_settled(version: ListedVersion) -> bool:
        record = taken_versions.record_of(records, version)
        if record and _is_replaced_since(record, here[version.key].get(version.version_id)):
            record.state = TakenState.REPLACED
        return bool(record and record.state in SETTLED_STATES and version.tag not in needed_etags)

    settled = [versions for versions in keys if all(map(is_settled, versions))]
    copies = [
        StoredCopy(bucket, entry, [(name, one)])
        for versions in settled
        for one in versions
        if bucket and not one.is_delete and not records[one.key, one.version_id].is_removed
        if (entry := here[one.key].get(one.version_id)) and is_imported(entry)
    ]
    verify = partial(stored_copies.is_verified, transfer=threads.transfer)
    results = threads.parallel.run(verify, copies, lambda copy: copy.entry.size_bytes)
    failed = [copy.entry for copy, is_right in zip(copies, results, strict=True) if not is_right]
    if failed:
        # A check fetches these again, and the removal waits for it.
        doubted = [records[entry.key, entry.version_id].pk for entry in failed]
        commit.run(
            partial(TakenVersion.objects.filter(pk__in=doubted).update, state=TakenState.UNVERIFIED)
        )
        recheck.check_again([name])
        recheck.start_if_needed()
    failed_keys = {entry.key for entry in failed}
    return [versions for versions in settled if versions[0].key not in failed_keys]


def _is_replaced_since(record: TakenVersion, entry: Entry | None) -> bool:
    """Return whether a client has deleted or overwritten a copy that was wrong or unverified."""
    is_gone = entry is None or not (is_imported(entry) or WRONG_BYTES in entry.headers.imported)
    return is_gone and record.state in (TakenState.WRONG, TakenState.UNVERIFIED)


def _remove_files(bucket: str, versions: Key) -> int:
    """Remove the files of a key from each drive that has nothing else of it; return their bytes."""
    volume, freed_bytes = open_drives.volume(), 0
    folder = f"{bucket}/{xl_meta.folder_of(versions[0].key)}"
    [copies] = scan.read_folders([(tuple(volume.drives), folder)])
    for drive, copy in zip(volume.drives, copies, strict=True):
        files = removable_files(copy.records or (), versions, are_drives_whole=volume.is_whole)
        delete = partial(_delete_in_steps, drive, [f"{folder}/{file}" for file in files])
        freed_bytes += (drive_reads.read_one(drive, delete) or 0) if files else 0
    return freed_bytes


def _delete_in_steps(drive: str, paths: Sequence[str]) -> int:
    """An object may have 10,000 parts, so a slow drive must not count as hanging."""
    freed_bytes = 0
    for start_at in range(0, len(paths), KEYS_PER_STEP):
        freed_bytes += file_deletion.delete(drive, paths[start_at : start_at + KEYS_PER_STEP])
        drive_reads.note_progress()
    return freed_bytes


def _name_what_is_left(turn: Turn[HealingJob]) -> None:
    """List what is still on the drives, and end the job."""
    state = minio_catalog.state()
    assert state is not None
    minio_catalog.delete_remarks(minio_catalog.NOT_REMOVED)
    for drive in open_drives.volume().drives:
        for paths in _files_left(drive, "", state.buckets):
            if turn.is_halted():
                return
            places = (path.encode(errors="replace").decode().partition("/") for path in paths)
            minio_catalog.add_remarks(
                (minio_catalog.NOT_REMOVED, top, rest) for top, _, rest in places
            )
    state.are_files_removed = True
    minio_catalog.save_state(state)
    turn.finish("")


def _files_left(drive: str, folder: str, buckets: Sequence[str]) -> Iterator[list[str]]:
    """Yield the files below a folder, and delete its empty folders. Only buckets are entered."""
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
    """Return whether each name in a folder is a folder itself; None if it cannot be listed."""
    found = {}
    try:
        with os.scandir(path) as entries:
            for entry in entries:
                drive_reads.note_progress()
                found[entry.name] = entry.is_dir(follow_symlinks=False)
    except OSError:
        return None
    return found
