"""Keeps the jobs that refill, drain and fill disks; hold the census's lock.

The sweep of a disk queues the items of its refill or drain. Their progress is read from the totals
that the table keeps for each disk.
"""

import json
import math
from contextlib import suppress
from functools import partial

from django.conf import settings
from django.db.models import QuerySet

from cluster import selectors as cluster
from replication.jobs import controls
from replication.log.errors import ControlError
from replication.models import (
    OPEN_STATES,
    BodyChange,
    HealingItem,
    HealingJob,
    ItemKind,
    JobKind,
    JobState,
)
from replication.repair.core import plan_texts
from replication.repair.healing import queue_jobs
from replication.repair.placement import goal_checks
from rs3gw.bodies import body_holders, body_queue, copy_counts, member_room
from rs3gw.bodies.census import member_tables, recording
from rs3gw.bodies.census.body_states import View
from rs3gw.bodies.core import copy_tally
from rs3gw.bodies.core.body_facts import Place, Step
from rs3gw.bodies.core.piece_plans import PiecePlan
from rs3gw.bodies.steps import moves
from rs3gw.common import clock, identity
from rs3gw.common.prepared_query import prepared
from rs3gw.common.units import format_bytes
from rs3gw.storage import commit
from rs3gw.storage.core import pieces
from rs3gw.storage.core.disk_choice import bytes_to_move
from rs3gw.storage.core.disk_states import Disk, DiskUse
from rs3gw.storage.disks import body_locations, disk_devices, disk_list
from rs3gw.storage.disks.body_folders import Folder

DISK_KINDS = (JobKind.REFILL, JobKind.UNLOAD, JobKind.SPREAD)
# The `phase` of a job that only tries again what has failed.
RETRYING = 2
# Of each disk, for a new one.
QUEUED_MOVES_MAX = 2000
_NOT_FETCHED = "Files that no reachable node has, or that no disk has room for"


def open_jobs() -> QuerySet[HealingJob]:
    return HealingJob.objects.filter(kind__in=DISK_KINDS, state__in=OPEN_STATES).order_by("id")


_open_jobs = prepared(open_jobs())


def start_refills() -> None:
    """Start one job for each failure of a disk. A person who cancels it is not overruled."""
    for disk in disk_list.all_disks():
        if not disk.has_marker or disk.is_working or not body_locations.bodies_on(disk.id, limit=1):
            continue
        is_open = any((job.kind, job.disk) == (JobKind.REFILL, disk.id) for job in _open_jobs())
        if is_open or is_expected_back(disk) or is_refill_cancelled(disk):
            continue
        contents = body_locations.contents_of(disk.id)
        fields = {
            "disk": disk.id,
            "total_bodies": contents.bodies,
            "total_bytes": contents.size_bytes,
        }
        reason = f"the disk {disk.path or disk.former_path or disk.id} has failed"[:255]
        # `disk_jobs.replace` does not hold the lock.
        with suppress(ControlError):
            commit.run(partial(controls.start_local, JobKind.REFILL, reason, fields=fields))


def is_expected_back(disk: Disk) -> bool:
    """Return whether a disk is missing during maintenance, so that nothing is rebuilt."""
    if disk.is_working or disk.use == DiskUse.REPLACED:
        return False
    return identity.load().node_id in body_holders.current_plan().maintained


def is_refill_cancelled(disk: Disk) -> bool:
    """Return whether a person has cancelled the refill of a disk since its state last changed."""
    jobs = HealingJob.objects.filter(kind=JobKind.REFILL, disk=disk.id, state=JobState.CANCELLED)
    return jobs.filter(finished_at__gte=clock.from_ms(disk.since_ms)).exists()


def lack_of_room(folder: Folder) -> str:
    """Return the figures if the files of a folder do not fit on the other disks."""
    others = [disk for disk in disk_list.all_disks() if disk.takes_writes and disk.id != folder.id]
    if folder.is_working and disk_devices.file_system_of(folder) in {d.device for d in others}:
        # A move within one file system frees what it takes.
        return ""
    if not folder.is_working and settings.RS3GW_BODY_STORE == "s3":
        return ""
    rooms = {disk.device: member_room.room_on(disk).rebuild_bytes for disk in others}
    needed_bytes, room_bytes = body_locations.contents_of(folder.id).size_bytes, sum(rooms.values())
    if needed_bytes <= room_bytes:
        return ""
    return (
        f"Its files need {format_bytes(needed_bytes)}, and the other disks have room for "
        f"{format_bytes(room_bytes)}. Add a disk, or delete objects."
    )


def update_jobs(view: View) -> None:
    for job in _open_jobs():
        if job.state == JobState.RUNNING:
            queue_jobs.record_time(job, has_waited=job.phase == RETRYING)
            if job.kind == JobKind.SPREAD:
                _update_spread(job, view)
            else:
                _update_emptying(job)


def _save(job: HealingJob, **fields: object) -> None:
    if any(getattr(job, name) != value for name, value in fields.items()):
        commit.run(partial(HealingJob.objects.filter(pk=job.pk).update, **fields))


def _is_being_counted(job: HealingJob) -> bool:
    """Return whether the census may yet give items to a job."""
    sweeps = [name for name, _, is_open, _ in member_tables.all_sweeps() if is_open]
    is_sweeping = member_tables.DISK_PREFIX + job.disk in sweeps
    return is_sweeping or BodyChange.objects.filter(job=job.pk).exists()


def _update_emptying(job: HealingJob) -> None:
    folder, is_refill = body_locations.folder_of(job.disk), job.kind == JobKind.REFILL
    is_empty, left = not body_locations.bodies_on(job.disk, limit=1), _record_progress(job)
    is_counted, result = not _is_being_counted(job), None
    if folder is None or (not is_refill and folder.disk and folder.disk.use == DiskUse.REPLACED):
        result = "" if is_refill else "The disk was replaced or removed."
    elif is_refill and folder.is_working:
        result = "The disk works again."
    elif is_empty and (not folder.is_working or body_locations.is_whole(job.disk)):
        result = ""
        if is_counted and not is_refill:
            disk_list.update_disk(job.disk, use=DiskUse.DRAINED)
    elif folder.disk and (plan := body_holders.current_plan().protection):
        problem = _problem_with_goal(job, plan, left) if is_counted else job.last_error
        _save(job, phase=RETRYING if problem else 0, last_error=problem)
    else:
        is_stuck = is_counted and not is_empty and not _has_untried(job)
        problem = f"{_why_stuck(job, left) if is_stuck else ''} {lack_of_room(folder)}"
        _save(job, phase=RETRYING if is_stuck else 0, last_error=problem.strip())
    if is_counted and result is not None:
        queue_jobs.finish(job, result)


def _problem_with_goal(job: HealingJob, plan: PiecePlan, left: int) -> str:
    """A job without items is not stuck: other jobs and nodes may be making the new pieces."""
    if _has_untried(job):
        return ""
    if HealingItem.objects.filter(job=job.pk).exclude(last_error="").exists():
        return _why_stuck(job, left)
    if not (check := goal_checks.check(plan)).fits:
        return f"{check.sentence} {plan_texts.CURE}"
    down = ", ".join(n.node_id for n in cluster.absent_peers() if n.node_id in plan.working_disks)
    if not down and 0 < left <= body_queue.lost_items()[:left].count():
        command = f"rs3gw disks lost --node {identity.load().node_id}"
        return f"Files that cannot be rebuilt: {left:,}. `{command}` names their objects."
    return f"Files that wait for {down}: {left:,}." if down else ""


def _has_untried(job: HealingJob) -> bool:
    # A spare copy is dropped instead of moved.
    drops = HealingItem.objects.filter(kind=ItemKind.DROP, disk=job.disk, last_error="")
    kinds = ItemKind.FETCH, ItemKind.FORGET, ItemKind.MOVE
    return moves.has_untried(job.pk, *kinds) or drops.exists()


def _record_progress(job: HealingJob) -> int:
    """Return how many files are left."""
    left = body_locations.contents_of(job.disk)
    bodies = max(job.done_bodies, job.total_bodies - left.bodies)
    size_bytes = max(job.done_bytes, job.total_bytes - left.size_bytes)
    if bodies > job.done_bodies:
        _save(job, advanced_at=clock.utcnow())
    _save(
        job,
        done_bodies=bodies,
        done_bytes=size_bytes,
        total_bodies=bodies + left.bodies,
        total_bytes=size_bytes + left.size_bytes,
    )
    return left.bodies


def _why_stuck(job: HealingJob, left: int) -> str:
    label = _NOT_FETCHED if job.kind == JobKind.REFILL else "Files that could not be moved"
    return f"{label}: {left:,}. The job keeps trying."


def _update_spread(job: HealingJob, view: View) -> None:
    """Its cursor has, for each disk that gives, the last hash that was seen and the bytes owed."""
    disks = [d for d in disk_list.all_disks() if d.is_working and d.use == DiskUse.IN_USE]
    if not any(disk.id == job.disk and disk.takes_writes for disk in disks):
        queue_jobs.finish(job, "The disk takes no more writes.")
        return
    if moves.is_refill_urgent() or not body_locations.is_whole():
        return
    contents = {disk.id: body_locations.contents_of(disk.id) for disk in disks}
    stored = {name: one.size_bytes for name, one in contents.items()}
    most_bytes = math.inf
    if view.plan.protection:
        most_bytes = copy_tally.bytes_on(copy_counts.groups(), view.region.own, files_max=1)
    owed = bytes_to_move(disks, stored, job.disk, most_bytes)
    if not job.cursor:
        counts = (n * contents[d].bodies // max(1, contents[d].size_bytes) for d, n in owed.items())
        total_bytes = job.moved_bytes + sum(owed.values())
        _save(job, total_bodies=job.moved_bodies + sum(counts), total_bytes=total_bytes)
    givers = json.loads(job.cursor) if job.cursor else {d: ("", n) for d, n in owed.items()}
    # Clients fill the new disk too, so a disk may owe nothing before it has given its share.
    givers = {d: _queue_moves(job, view, d, *givers[d]) for d in givers if d in owed}
    givers = {disk: position for disk, position in givers.items() if position[1] > 0}
    has_work = bool(givers) or queue_jobs.has_work(job)
    job.refresh_from_db()
    _save(job, cursor=json.dumps(givers), done_bodies=job.moved_bodies, done_bytes=job.moved_bytes)
    if not has_work:
        queue_jobs.finish(job)


def _queue_moves(
    job: HealingJob, view: View, disk_id: str, after: str, owed_bytes: int
) -> tuple[str, int]:
    queued = HealingItem.objects.filter(kind=ItemKind.MOVE, disk=disk_id, job=job.pk)
    if not (limit := max(0, QUEUED_MOVES_MAX - queued.count())):
        return after, owed_bytes
    page, chosen = body_locations.bodies_on(disk_id, after, limit), []
    hashes = [pieces.hash_of(name) for name, _ in page]
    skipped = set(HealingItem.objects.filter(sha256__in=hashes).values_list("sha256", flat=True))
    # The new disk is needed for the files of those that have failed or are drained.
    taken = {job.disk, *(disk for disk, place in view.places.items() if place is not Place.DISK)}
    for some in body_queue.batches(hashes) if view.region.copies else ():
        files = body_locations.files_of(some).items()
        skipped.update(sha256 for sha256, disks in files if taken.intersection(disks.values()))
    for name, size_bytes in page:
        if size_bytes <= 2 * owed_bytes and pieces.hash_of(name) not in skipped:
            chosen.append(name)
            owed_bytes -= size_bytes
    recording.count_and_queue(
        dict.fromkeys(chosen, job.pk), view, requested=Step.MOVE, disk=disk_id
    )
    # What is owed may be too little for any file.
    has_more = len(page) == limit and min(size for _, size in page) <= 2 * owed_bytes
    return (page[-1][0], owed_bytes) if has_more else (after, 0)
