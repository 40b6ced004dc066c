"""Runs one job on each of several disks in parallel, and can abandon a disk that is too slow.

A write uses this to store the copies or pieces of an object on several disks of this node. One slow
or hanging disk must not delay the write if the other disks have enough files. Each disk has threads
of its own (`disk_threads`), so a call that hangs blocks no other disk.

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
# A disk is "late" if its job is still running when the others have finished. If the write can do
# without the late disk, it waits this many times the others' duration more: after 0.1 s, another
# 0.2 s. The limit is relative, because under load all disks are slow.
BEHIND_FACTOR = 2
# On top of that, a late disk gets a grace period: `SLOW_SECONDS` (2 s) plus the time that its bytes
# need, or only this many seconds if the disk is already marked as slow.
KNOWN_SLOW_SECONDS = 0.25


def run[Key, T](
    jobs: Jobs[Key, T], *, size_bytes: int = 0, may_lose: int = 0, has_other_disk: bool = False
) -> dict[Key, T | OSError]:
    """Run the jobs, and return the result or the `OSError` of each job by its key.

    A job that was abandoned has the error `DiskTimeout`, but may still complete later. The jobs run
    one after the other if they belong to background work, or if one is in the data directory.

    Args:
        size_bytes: How many bytes each job writes or syncs. Larger jobs get longer timeouts.
        may_lose: How many jobs the caller can do without. That many jobs, less those that have
            failed, may be abandoned before the full disk timeout, but at most half of all jobs.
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
    """Run each job in a thread of its disk, wait for the results, and report the late disks."""
    finished: queue.SimpleQueue[tuple[Key, T | Exception]] = queue.SimpleQueue()
    folders = {key: folder for key, (folder, _) in jobs.items()}
    began_at = clock.monotonic()

    # Start the jobs. A job whose disk is stuck in earlier work counts as timed out at once.
    stuck_keys = _far_behind(folders, may_lose)
    results: dict[Key, T | OSError] = dict.fromkeys(stuck_keys, DiskTimeout())
    jobs_to_start = {key: job for key, job in jobs.items() if key not in stuck_keys}
    for key, (folder, work) in jobs_to_start.items():
        try:
            reporting_work = partial(_run_and_report, key, work, finished)
            threads_of(folder.id).submit(reporting_work, expected_seconds)
        except DiskTimeout as error:
            # Too much work is waiting for this disk already.
            results[key] = error

    # Collect the results. Wait for the full disk timeout while the late jobs are needed, and only
    # briefly once the caller can do without them all.
    while late := [folders[key] for key in jobs if key not in results]:
        failed_count = sum(isinstance(outcome, OSError) for outcome in results.values())
        can_do_without_late = len(late) + failed_count <= min(may_lose, len(jobs) // 2)
        seconds = expected_seconds + settings.RS3GW_DISK_TIMEOUT_SECONDS
        if can_do_without_late:
            behind_seconds = BEHIND_FACTOR * (clock.monotonic() - began_at)
            seconds = min(seconds, behind_seconds + _grace_seconds(late, expected_seconds))
        try:
            key, result = finished.get(timeout=seconds)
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
        _report_late(folders[key])
    return results


def _run_and_report[Key, T](
    key: Key, work: Callable[[], T], finished: queue.SimpleQueue[tuple[Key, T | Exception]]
) -> None:
    """Run one job, and put its key and its result or exception into the queue `finished`."""
    try:
        finished.put((key, work()))
    except Exception as error:  # noqa: BLE001  (the caller gets it)
        finished.put((key, error))


def _far_behind[Key](folders: Mapping[Key, Folder], may_lose: int) -> list[Key]:
    """Return the keys of up to `may_lose` jobs that are not worth starting on their stuck disks.

    A disk is stuck if its unfinished earlier work is much further overdue than that of the median
    disk. For example, if the median disk is 1 s overdue, a disk is stuck beyond 5 s.
    """
    # For how long each disk's earlier work has run beyond its expected time; 0 if it has not.
    late_seconds = {key: threads_of(folder.id).late_seconds() for key, folder in folders.items()}
    median_seconds = sorted(late_seconds.values())[(len(folders) - 1) // 2]
    # This mirrors the limit for a running job: a grace period, plus the others' time, plus
    # `BEHIND_FACTOR` times that time.
    limit_seconds = SLOW_SECONDS + (1 + BEHIND_FACTOR) * median_seconds
    return [key for key, seconds in late_seconds.items() if seconds > limit_seconds][:may_lose]


def _grace_seconds(late: Collection[Folder], expected_seconds: float) -> float:
    """Return the grace period that the late disks get on top of the `BEHIND_FACTOR` wait."""
    are_known_as_slow = all(folder.disk and folder.disk.state == DiskState.SLOW for folder in late)
    return KNOWN_SLOW_SECONDS if are_known_as_slow else SLOW_SECONDS + expected_seconds


def _report_late(folder: Folder) -> None:
    """Record a late disk as hanging if it has exceeded the disk timeout, and otherwise as slow."""
    timeout_seconds = settings.RS3GW_DISK_TIMEOUT_SECONDS
    if threads_of(folder.id).late_seconds() >= timeout_seconds:
        folder.report(DiskState.HANGING, f"It has not answered for {timeout_seconds:g} s.")
    else:
        folder.report(DiskState.SLOW, "A write took much longer than on the other disks.")
