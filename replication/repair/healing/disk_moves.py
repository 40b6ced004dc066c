"""The jobs that move bodies between the disks of a node, or fetch those that a failed disk had.

A body is copied, checked against its hash and synced before its old file is deleted, so a job can
stop at any moment. Threads copy side by side; only the job's own thread uses the database.
"""

import itertools
import threading
from collections.abc import Sequence
from concurrent.futures import FIRST_COMPLETED, ThreadPoolExecutor, wait
from contextlib import suppress
from datetime import timedelta
from functools import partial

from replication.bodies import body_queue, body_requests
from replication.bodies.errors import TransferInterrupted
from replication.bodies.transfers.rate_limiter import RateLimiter
from replication.jobs.turns import POLL_SECONDS, Turn
from replication.models import HealingJob, JobKind
from replication.models.jobs import RUNNABLE_STATES
from rs3gw.common import clock
from rs3gw.storage.core.disk_choice import bytes_to_move
from rs3gw.storage.core.disk_states import DiskUse
from rs3gw.storage.disks import blobs, body_locations, disk_list, location_fill
from rs3gw.storage.disks.body_folders import (
    DATA_DIRECTORY_ID,
    BodyFile,
    Folder,
    data_folder,
    disk_folder,
)
from rs3gw.storage.disks.body_locations import Body
from rs3gw.storage.disks.disk_threads import DiskTimeout
from rs3gw.storage.disks.incoming_files import folders_for_writing
from rs3gw.storage.errors import StorageFull

BATCH_BODIES = 64
# Each batch costs round trips to the other region, during which the line is empty.
REGION_BATCH_BODIES = 500
THREADS = 4
RETRY_SECONDS = 30.0
# A job's `phase` counts its passes over the disk. After so many, it pauses between them.
PASSES_WITHOUT_PAUSE = 2
Move = tuple[Folder, Body]


def is_due(job: HealingJob) -> bool:
    """Return False while a job waits for a refill, or to try again with unchanged disks."""
    if job.kind != JobKind.REFILL and _is_refill_urgent():
        return False
    if job.phase < PASSES_WITHOUT_PAUSE or job.cursor or job.worked_at is None:
        return True
    disks = [disk for disk in disk_list.all_disks() if disk.id == job.disk or disk.takes_writes]
    has_changed = any(clock.from_ms(disk.since_ms) > job.worked_at for disk in disks)
    return has_changed or clock.utcnow() >= job.worked_at + timedelta(seconds=RETRY_SECONDS)


def _is_refill_urgent() -> bool:
    """Return whether a refill is in its first pass; later ones only retry what has failed."""
    refills = HealingJob.objects.filter(kind=JobKind.REFILL, phase=0)
    return refills.filter(state__in=RUNNABLE_STATES).exists()


def _failed_disks() -> set[str]:
    return {disk.id for disk in disk_list.all_disks() if disk.has_marker and not disk.is_working}


def refill(turn: Turn[HealingJob]) -> None:
    """End the job of a failed disk when the queue has left no body on it."""
    disk = disk_list.find(turn.job.disk)
    if disk is not None and disk.is_working:
        turn.finish("The disk works again.")
    elif not body_locations.bodies_on(turn.job.disk, limit=1):
        turn.finish("")


def unload(turn: Turn[HealingJob]) -> None:
    """Move all bodies from a disk, or from the data directory, to the other disks."""
    job, failed = turn.job, _failed_disks()
    # A moved file is new, and would no longer be recognized as unknown.
    location_fill.finish()
    while turn.should_continue() and _failed_disks() <= failed:
        disk = disk_list.find(job.disk)
        if job.disk != DATA_DIRECTORY_ID and (disk is None or disk.use == DiskUse.REPLACED):
            turn.finish("The disk was replaced or removed.")
            return
        folder = data_folder() if disk is None else disk_folder(disk)
        batch = _next_bodies(folder, job.cursor) if folder.is_working else []
        if not batch:
            if _end_pass(turn, "Files that could not be moved"):
                disk_list.update_disk(job.disk, use=DiskUse.DRAINED)
            return
        _move_all(turn, [(folder, body) for body in batch])
        if turn.should_continue() and _failed_disks() <= failed:
            job.cursor = batch[-1][0]


def _next_bodies(folder: Folder, after: str) -> list[Body]:
    if folder.disk is not None:
        return body_locations.bodies_on(folder.id, after, BATCH_BODIES)
    names = itertools.islice(folder.body_names(after), BATCH_BODIES)
    return [(name, s.st_size) for name in names if (s := folder.stat(folder.file_path(name)))]


def _end_pass(turn: Turn[HealingJob], label: str) -> bool:
    """Finish the job if its disk has no bodies left; else try them again later."""
    job = turn.job
    if job.disk == DATA_DIRECTORY_ID:
        left = sum(1 for _ in data_folder().body_names())
    else:
        left = body_locations.contents_of(job.disk).bodies
    if not left:
        turn.finish("")
        return True
    job.total_bodies = job.done_bodies + left
    job.cursor, job.phase = "", min(job.phase + 1, PASSES_WITHOUT_PAUSE)
    if job.phase == PASSES_WITHOUT_PAUSE:
        turn.set_error(f"{label}: {left:,}. The job keeps trying.")
    return False


def spread(turn: Turn[HealingJob]) -> None:
    """Move bodies from the other disks to a new one, until all are equally full."""
    job = turn.job
    location_fill.finish()
    disks = [d for d in disk_list.all_disks() if d.is_working and d.use == DiskUse.IN_USE]
    target = next((disk for disk in disks if disk.id == job.disk and disk.takes_writes), None)
    if target is None:
        turn.finish("The disk takes no more writes.")
        return
    contents = {disk.id: body_locations.contents_of(disk.id) for disk in disks}
    owed = bytes_to_move(disks, {name: c.size_bytes for name, c in contents.items()}, target.id)
    job.total_bytes = job.done_bytes + sum(owed.values())
    job.total_bodies = job.done_bodies + sum(
        size * contents[name].bodies // max(1, contents[name].size_bytes)
        for name, size in owed.items()
    )
    cursors, failed = dict.fromkeys(owed, ""), _failed_disks()
    while turn.should_continue() and _failed_disks() <= failed:
        if not cursors:
            turn.finish()
            return
        moves = []
        for disk in [disk for disk in disks if disk.id in cursors]:
            batch = body_locations.bodies_on(disk.id, cursors[disk.id], THREADS)
            for name, size_bytes in batch:
                if size_bytes <= 2 * owed[disk.id]:
                    moves.append((disk_folder(disk), (name, size_bytes)))
                    owed[disk.id] -= size_bytes
                cursors[disk.id] = name
            if not batch or owed[disk.id] <= 0:
                del cursors[disk.id]
        _move_all(turn, moves, disk_folder(target))


def _count_done(turn: Turn[HealingJob], done: set[Body]) -> None:
    turn.job.done_bodies += len(done)
    turn.job.done_bytes += sum(size_bytes for _, size_bytes in done)


def _move_all(turn: Turn[HealingJob], moves: Sequence[Move], target: Folder | None = None) -> None:
    """Move bodies to `target`, or to any other disk, and count each that has left its disk.

    It stops when another disk fails: at a low speed limit, its refill could wait for hours.
    """
    failed = _failed_disks()
    halted, pace = threading.Event(), body_requests.pace_of(turn.job)
    with ThreadPoolExecutor(THREADS, thread_name_prefix="move") as pool:
        copy = partial(_copy, target=target, pace=pace, halted=halted, turn=turn)
        running = {pool.submit(copy, *move): move for move in moves}
        try:
            while running:
                finished, _ = wait(running, POLL_SECONDS, FIRST_COMPLETED)
                for future in finished:
                    folder, body = running.pop(future)
                    if _finish_move(turn, folder, body, future.exception() or future.result()):
                        _count_done(turn, {body})
                if turn.is_halted() or not _failed_disks() <= failed:
                    halted.set()
        finally:
            halted.set()


def _copy(
    source: Folder,
    body: Body,
    *,
    target: Folder | None,
    pace: RateLimiter,
    halted: threading.Event,
    turn: Turn[HealingJob],
) -> blobs.StagedBody:
    """Copy a file to another disk; its block checksums or its hash are checked on the way."""
    if halted.is_set() or turn.is_over():
        raise TransferInterrupted
    sha256, size_bytes = body
    others = [folder for folder in folders_for_writing() if folder.id != source.id]
    file = source.run(partial(_open_anywhere, source, sha256))
    paced = partial(pace.paced, is_halted=halted.is_set)
    folder, temporary = blobs.copy_file(file, sha256, [target] if target else others, paced)
    return blobs.StagedBody(size_bytes, "", sha256, temporary=temporary, folder=folder)


def _open_anywhere(folder: Folder, sha256: str) -> BodyFile:
    with suppress(FileNotFoundError):
        return BodyFile(folder, folder.file_path(sha256))
    return BodyFile(folder, folder.trash_path(sha256))


def _finish_move(
    turn: Turn[HealingJob], source: Folder, body: Body, copy: blobs.StagedBody | BaseException
) -> bool:
    """Record the outcome of a copy; return whether the body has left its old disk."""
    if isinstance(copy, BaseException):
        return _record_failed_copy(turn, source, body, copy)
    assert copy.folder is not None and copy.temporary is not None
    try:
        blobs.install_on_disk(copy.folder, copy.temporary, body[0])
    except (OSError, StorageFull) as error:
        copy.discard()
        _set_error(turn, body, error)
        return False
    if source.disk is None:
        # Its row may have named a third disk.
        body_locations.delete_spare_copy(source, body[0])
    turn.job.moved_bodies += 1
    turn.job.moved_bytes += body[1]
    return True


def _record_failed_copy(
    turn: Turn[HealingJob], source: Folder, body: Body, error: BaseException
) -> bool:
    """Return whether the body has left its old disk all the same."""
    if isinstance(error, TransferInterrupted):
        return False
    if isinstance(error, FileNotFoundError):
        with suppress(OSError):
            body_locations.forget_if_gone(source, body[0])
        return body_locations.locate(body[0]).id != source.id or source.disk is None
    if not isinstance(error, OSError | StorageFull):
        raise error
    if isinstance(error, OSError) and not isinstance(error, DiskTimeout) and source.is_working:
        source.report_read_error(body[0], error)
        body_queue.report_damage(*body, f"its file cannot be read: {error.strerror}")
    _set_error(turn, body, error)
    return False


def _set_error(turn: Turn[HealingJob], body: Body, error: OSError | StorageFull) -> None:
    turn.set_error(f"{body[0][:16]}…: {getattr(error, 'strerror', error)}")
