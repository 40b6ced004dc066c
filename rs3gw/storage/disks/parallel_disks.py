"""Runs one job on each of several disks in parallel, and can abandon a disk that is too slow.

A write uses this to store the copies or pieces of an object on several disks of this node. One slow
or hanging disk must not delay the write if the other disks have enough files. Each disk has threads
of its own (`disk_threads`), so a call that hangs blocks no other disk.

`run` is the entry point. Suppose that a write has three jobs, and can do without one (`may_lose`):

1. The three jobs start. Only a disk that is *stuck* in previous work is skipped at once.
2. While the write still needs an unfinished job, it waits for the full disk timeout
   (`RS3GW_DISK_TIMEOUT_SECONDS`).
3. Two jobs succeed after 0.1 s, so the third is no longer needed. It gets only a short wait:
   `BEHIND_FACTOR` times the 0.1 s, plus a grace period of about 2 s (`SLOW_SECONDS`).
4. If the third job is still unfinished then, it is abandoned, and its disk is marked as slow.

A `Folder` is where a job works: on one of the node's disks, or in the node's data directory. For
the data directory, `Folder.disk` is None.
"""

import queue
from collections.abc import Callable, Collection, Mapping
from functools import partial

from django.conf import settings

from rs3gw.common import clock
from rs3gw.storage.core.disk_states import DiskState
from rs3gw.storage.disks import disk_priority
from rs3gw.storage.disks.body_folders import BYTES_PER_SECOND_MIN, SLOW_SECONDS, Folder, Wait
from rs3gw.storage.disks.disk_threads import DiskTimeout, threads_of

# For each key that the caller chooses: the folder of a disk, and the work to do there.
type Jobs[Key, T] = Mapping[Key, tuple[Folder, Callable[[], T]]]
# A job that is no longer needed may go on for this many times as long as the other jobs took, plus
# a grace period. The limit is relative, because under load all disks are slow.
BEHIND_FACTOR = 2
# The shorter grace period for a disk that is already marked as slow.
KNOWN_SLOW_SECONDS = 0.25


def run[Key, T](
    jobs: Jobs[Key, T], *, size_bytes: int = 0, may_lose: int = 0, has_other_disk: bool = False
) -> dict[Key, T | OSError]:
    """Run the jobs, and return the result or the `OSError` of each job by its key.

    A job that was abandoned has the error `DiskTimeout`, but may still complete later. The jobs run
    one after the other if they belong to background work, or if one is in the data directory.

    Args:
        size_bytes: How many bytes each job writes or syncs. Larger jobs get longer timeouts.
        may_lose: How many jobs the caller can do without, whether they fail or are abandoned.
            At most half of the jobs are abandoned early, however large this number is.
        has_other_disk: Whether the caller can repeat a job on another disk. Jobs that do not run
            in parallel then wait only briefly for a slow disk.
    """
    can_run_in_parallel = len(jobs) > 1 and all(folder.disk for folder, _ in jobs.values())
    if can_run_in_parallel and not disk_priority.is_background.get():
        # The time that a busy but healthy disk may need for these bytes.
        expected_seconds = size_bytes / BYTES_PER_SECOND_MIN
        return _run_in_threads(jobs, expected_seconds, may_lose)
    results: dict[Key, T | OSError] = {}
    for key, (folder, work) in jobs.items():
        try:
            # `BRIEFLY` gives a slow disk `SLOW_SECONDS`. `IF_FEW` waits for the full disk timeout,
            # unless several other requests wait too, which could use up the server's threads.
            wait = Wait.BRIEFLY if has_other_disk else Wait.IF_FEW
            results[key] = folder.run(work, size_bytes=size_bytes, wait=wait)
        except OSError as error:
            results[key] = error
    return results


def _run_in_threads[Key, T](
    jobs: Jobs[Key, T], expected_seconds: float, may_lose: int
) -> dict[Key, T | OSError]:
    """Run each job in a thread of its disk, wait for the results, and mark the slow disks."""
    finished: queue.SimpleQueue[tuple[Key, T | Exception]] = queue.SimpleQueue()
    folders = {key: folder for key, (folder, _) in jobs.items()}
    began_at = clock.monotonic()

    # Start the jobs. A job whose disk is stuck in previous work counts as timed out at once.
    stuck_keys = _keys_on_stuck_disks(folders, may_lose)
    results: dict[Key, T | OSError] = dict.fromkeys(stuck_keys, DiskTimeout())
    jobs_to_start = {key: job for key, job in jobs.items() if key not in stuck_keys}
    for key, (folder, work) in jobs_to_start.items():
        try:
            work_into_queue = partial(_run_into_queue, key, work, finished)
            threads_of(folder.id).submit(work_into_queue, expected_seconds)
        except DiskTimeout as error:
            # Too much work is waiting for this disk already.
            results[key] = error

    # Collect the results one at a time. After each result, the timeout is chosen anew.
    while pending_folders := [folders[key] for key in jobs if key not in results]:
        failed_count = sum(isinstance(outcome, OSError) for outcome in results.values())
        can_abandon_pending = len(pending_folders) + failed_count <= min(may_lose, len(jobs) // 2)
        timeout_seconds = expected_seconds + settings.RS3GW_DISK_TIMEOUT_SECONDS
        if can_abandon_pending:
            extra_seconds = BEHIND_FACTOR * (clock.monotonic() - began_at)
            timeout_seconds = min(
                timeout_seconds, extra_seconds + _grace_seconds(pending_folders, expected_seconds)
            )
        try:
            key, result = finished.get(timeout=timeout_seconds)
        except queue.Empty:
            break
        if isinstance(result, Exception) and not isinstance(result, OSError):
            raise result
        results[key] = result
        waited_seconds = clock.monotonic() - began_at
        if waited_seconds >= disk_priority.WAIT_SECONDS_MIN:
            # A client has had to wait, so make background work step back from this disk.
            disk_priority.note_wait(folders[key].id, waited_seconds)

    # Abandon the jobs that still have no result.
    results = {key: results.get(key, DiskTimeout()) for key in jobs}
    timed_out_keys = [key for key in jobs if isinstance(results[key], DiskTimeout)]
    for key in timed_out_keys:
        _mark_slow_or_hanging(folders[key])
    return results


def _run_into_queue[Key, T](
    key: Key, work: Callable[[], T], finished: queue.SimpleQueue[tuple[Key, T | Exception]]
) -> None:
    """Run one job, and put its key and its result or exception into the queue `finished`."""
    try:
        finished.put((key, work()))
    except Exception as error:  # noqa: BLE001  (the caller gets it)
        finished.put((key, error))


def _keys_on_stuck_disks[Key](folders: Mapping[Key, Folder], may_lose: int) -> list[Key]:
    """Return the keys of up to `may_lose` jobs that are not worth starting on their stuck disks.

    Work is *overdue* by the time that it has run longer than expected. A disk is stuck if its
    unfinished work is much further overdue than that of the median disk. For example, if the median
    disk is 1 s overdue, the limit is 2 s + 3 * 1 s = 5 s.
    """
    # `late_seconds` returns how far a disk's work is overdue, or 0 if it is on time.
    overdue_seconds = {key: threads_of(folder.id).late_seconds() for key, folder in folders.items()}
    median_seconds = sorted(overdue_seconds.values())[(len(folders) - 1) // 2]
    # A running job gets the same total time: the grace period, the time that the other disks take,
    # and `BEHIND_FACTOR` times as much again.
    limit_seconds = SLOW_SECONDS + (1 + BEHIND_FACTOR) * median_seconds
    return [key for key, seconds in overdue_seconds.items() if seconds > limit_seconds][:may_lose]


def _grace_seconds(pending_folders: Collection[Folder], expected_seconds: float) -> float:
    """Return the grace period for the unfinished jobs, which is shorter on known slow disks."""
    are_known_as_slow = all(
        folder.disk and folder.disk.state == DiskState.SLOW for folder in pending_folders
    )
    return KNOWN_SLOW_SECONDS if are_known_as_slow else SLOW_SECONDS + expected_seconds


def _mark_slow_or_hanging(folder: Folder) -> None:
    """Mark a disk as hanging if its work is overdue by the disk timeout, and otherwise as slow."""
    timeout_seconds = settings.RS3GW_DISK_TIMEOUT_SECONDS
    if threads_of(folder.id).late_seconds() >= timeout_seconds:
        folder.report(DiskState.HANGING, f"It has not answered for {timeout_seconds:g} s.")
    else:
        folder.report(DiskState.SLOW, "A write took much longer than on the other disks.")
