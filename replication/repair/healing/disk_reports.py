"""Describes this node's disks for people, and tells the other nodes by gossip what is wrong.

A `DiskReport` has all details of one disk of this node. A `DiskProblem` is the short form of a
failure or a warning, which travels to the other nodes. A *disk* is a folder that stores the bytes
of objects (*bodies*), and a *drive* is the hardware beneath it.
"""

from collections.abc import Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass

from django.conf import settings

from cluster import selectors as cluster
from cluster.models import Node
from cluster.reports import Section
from cluster.services import disk_space
from replication.models import HealingJob, JobKind, JobState
from replication.repair.core import drive_words
from replication.repair.core.copy_time import estimate_seconds_left
from replication.repair.core.disk_advice import BEING_READ, DiskProblem
from replication.repair.healing import disk_moves, lost_objects
from rs3gw.common import identity
from rs3gw.common.commit_detection import cached_while_quiet
from rs3gw.conditions.core import declared
from rs3gw.storage.core.disk_states import (
    WORKING_STATES,
    Disk,
    DiskState,
    DiskUse,
    sharing_drive,
    sharing_file_system,
    space_of,
)
from rs3gw.storage.disks import body_locations, disk_list
from rs3gw.storage.disks.shared_space import space_at

# A disk with more bodies gets an estimate of its objects: counting them would take long.
EXACT_COUNT_MAX = 2000
PROBLEMS_MAX = 64
NEARLY_FULL_FRACTION = declared.DISK_FULL_PERCENT / 100
REFILL_CANCELLED = "The repair was cancelled. The next check of all copies restores them."
SHARED = "shared"
DATA_DIRECTORY_FULL = "data_directory_full"


@dataclass(frozen=True, slots=True)
class DriveReport:
    """A drive beneath a disk, with the details from the last time that the disk worked."""

    device: str
    model: str
    serial: str


@dataclass(frozen=True, slots=True, kw_only=True)
class DiskReport:
    """A disk of this node."""

    id: str
    path: str
    use: DiskUse
    state: DiskState
    problem: str
    total_bytes: int
    free_bytes: int
    has_failed: bool
    objects_at_risk: int
    same_file_system_as: list[str]
    job: int | None
    job_percent: int | None
    seconds_left: float | None
    job_problem: str
    former_path: str
    drive: str
    drives: list[DriveReport]
    drive_warning: str
    is_assumed_separate: bool
    is_being_read: bool


def local_reports() -> list[DiskReport]:
    disks = disk_list.all_disks()
    jobs = {job.disk: job for job in disk_moves.open_jobs()} if disks else {}
    return [_report(disk, disks, jobs.get(disk.id)) for disk in disks]


def _report(disk: Disk, disks: Sequence[Disk], job: HealingJob | None) -> DiskReport:
    group = next((group for group in sharing_file_system(disks) if disk in group), [])
    objects_at_risk = _objects_at_risk(disk, job)
    return DiskReport(
        id=disk.id,
        path=disk.path,
        use=disk.use,
        state=disk.state,
        problem=disk.problem,
        total_bytes=disk.total_bytes,
        free_bytes=disk.free_bytes,
        has_failed=has_failed(disk),
        objects_at_risk=objects_at_risk,
        same_file_system_as=[other.path for other in group if other != disk],
        job=job.pk if job else None,
        job_percent=job.percent if job else None,
        seconds_left=seconds_left(job) if job else None,
        job_problem=_job_problem(disk, job) if job or objects_at_risk else "",
        former_path="" if disk.path else disk.former_path,
        drive=disk.describe_drives(),
        drives=[DriveReport(one.device, one.model, one.serial) for one in disk.drives],
        drive_warning=disk.drive_warning,
        is_assumed_separate=disk.is_assumed_separate,
        is_being_read=is_being_read(disk),
    )


def seconds_left(job: HealingJob) -> float | None:
    """Estimate the seconds until a job ends; None if the job stands still or only retries."""
    if not job.is_advancing or job.phase == disk_moves.RETRYING:
        return None
    return estimate_seconds_left(
        total=(job.total_bodies, job.total_bytes),
        done=(max(job.done_bodies, job.moved_bodies), max(job.done_bytes, job.moved_bytes)),
        worked_seconds=job.worked_seconds,
        limit_bytes_per_second=job.limit_bytes_per_second or settings.RS3GW_HEAL_BYTES_PER_SECOND,
    )


def _job_problem(disk: Disk, job: HealingJob | None) -> str:
    if disk_moves.is_expected_back(disk):
        return "The repair starts when this node's maintenance ends, or the disk is replaced."
    if job is None:
        is_cancelled = disk_moves.is_refill_cancelled(disk)
        return REFILL_CANCELLED if is_cancelled else ""
    if job.kind == JobKind.REFILL and job.state == JobState.PAUSED:
        return "The repair is paused. Resume it under Running work."
    return job.last_error


def has_failed(disk: Disk) -> bool:
    """Return whether a disk that should work does not; a drained one may be taken out."""
    return not disk.is_working and disk.use != DiskUse.DRAINED and not is_being_read(disk)


def is_being_read(disk: Disk) -> bool:
    """Return whether a disk answers, but the node has yet to find out which files it has."""
    return disk.has_marker and disk.state in WORKING_STATES and not disk.is_indexed


def _objects_at_risk(disk: Disk, job: HealingJob | None) -> int:
    if disk.is_working or not disk.has_marker:
        return 0
    if not _has_many_bodies(disk.id):
        return lost_objects.versions_on([disk.id]).count()
    if job is not None and job.kind == JobKind.REFILL:
        count = max(EXACT_COUNT_MAX, job.total_bodies - job.done_bodies)
    else:
        count = body_locations.contents_of(disk.id).bodies
    return lost_objects.estimate_versions(disk.id, count, sample_size=EXACT_COUNT_MAX)


def body_space() -> tuple[int, int] | None:
    """Return the free and total bytes of the working disks in use; None for a node without any."""
    disks = disk_list.all_disks()
    in_use = [disk for disk in disks if disk.is_working and disk.use == DiskUse.IN_USE]
    return space_of(in_use) if disks else None


def capacity_bytes() -> int:
    """Return the size of the disks in use. A failed one counts, or its failure would move data."""
    disks = disk_list.all_disks()
    in_use = [disk for disk in disks if disk.use == DiskUse.IN_USE]
    return (space_of(in_use) if disks else disk_space.measure_data_directory())[1]


def local_problems() -> list[DiskProblem]:
    """Return what is wrong with the disks. While none has failed, it uses no database."""
    disks = disk_list.all_disks()
    problems = list(_warnings(disks)) if disks else []
    if any(map(has_failed, disks)):
        problems[:0] = map(_failure, filter(needs_attention, local_reports()))
    return problems[:PROBLEMS_MAX]


def needs_attention(report: DiskReport) -> bool:
    """Return whether a disk is to be reported as a failure.

    A disk that was replaced is reported only as long as objects are at risk because of it.
    """
    return report.has_failed and (report.use != DiskUse.REPLACED or report.objects_at_risk > 0)


def _failure(report: DiskReport) -> DiskProblem:
    """Convert the report on a failed disk into the problem that other nodes are told."""
    left = report.seconds_left
    return DiskProblem(
        path=report.path or report.former_path or report.id,
        kind=report.use if report.use == DiskUse.REPLACED else report.state,
        has_failed=True,
        problem=report.problem,
        objects_at_risk=report.objects_at_risk,
        seconds_left=None if left is None else max(1, round(left)),
        job_problem=report.job_problem,
        id=report.id,
        drive=report.drive,
        job_percent=report.job_percent,
        also_on_drive=_also_on_drive(report.id),
        was_never_used=report.use in (DiskUse.NEW, DiskUse.UNUSED),
    )


def _also_on_drive(disk_id: str) -> list[str]:
    """Return the folders that still work, and would be pulled out together with a failed disk."""
    disks = disk_list.all_disks()
    keys = {drive.key for disk in disks if disk.id == disk_id for drive in disk.drives}
    others = {d.path: d.drives for d in disks if d.is_working and d.use != DiskUse.DRAINED}
    with suppress(OSError):
        others["the data directory"] = space_at(settings.RS3GW_DATA_DIR).drives
    return [name for name, drives in others.items() if any(one.key in keys for one in drives)]


def _warnings(disks: Sequence[Disk]) -> Iterator[DiskProblem]:
    """Yield a warning for each disk problem short of a failure, and for a full data directory."""
    for disk in disks:
        if is_being_read(disk):
            # The other nodes tell this warning from that of a slow disk by `is_being_read`.
            slow = _warning(disk.path, DiskState.SLOW, BEING_READ)
            yield {**slow, "id": disk.id, "drive": disk.describe_drives(), "is_being_read": True}
        elif disk.is_working and disk.use == DiskUse.IN_USE and disk.state != DiskState.OK:
            yield _warning(disk.path, disk.state, disk.problem)
        if disk.drive_warning and disk.is_working and disk.use != DiskUse.DRAINED:
            worn = _warning(disk.path, DiskState.SLOW, disk.drive_warning)
            yield {**worn, "id": disk.id, "drive": disk.describe_drives(), "may_fail": True}
    for group in sharing_drive(disks):
        yield _warning(", ".join(disk.path for disk in group), SHARED, drive_words.why_one(group))
    if disk_space.used_fraction(*disk_space.measure_data_directory()) > NEARLY_FULL_FRACTION:
        yield _warning("", DATA_DIRECTORY_FULL)


def _warning(path: str, kind: str, problem: str = "") -> DiskProblem:
    return DiskProblem(
        path=path,
        kind=str(kind),
        has_failed=False,
        problem=problem,
        objects_at_risk=0,
        seconds_left=None,
        job_problem="",
    )


def problems_by_node() -> dict[str, list[DiskProblem]]:
    """Return the problems of this node's disks now, and those that the others last reported."""
    return {identity.load().node_id: local_problems(), **_reported_problems()}


def failure_at(node_id: str, path: str) -> DiskProblem | None:
    """Return the problem of a node's failed disk at a path; None if there is none.

    A replaced disk is returned only if no other failed disk has the same path.
    """
    failed = (one for one in problems_by_node().get(node_id, ()) if one["has_failed"])
    found = (one for one in failed if one["path"] == path)
    return min(found, key=lambda one: one["kind"] == DiskUse.REPLACED, default=None)


def _reported_problems() -> dict[str, list[DiskProblem]]:
    rows = cluster.snapshot().rows
    peers = [node.node_id for node in cluster.registered_members() if not node.is_self]
    return {node_id: rows[node_id].disk_problems or [] for node_id in peers if node_id in rows}


def has_objects_on_failed_disks() -> bool:
    """Return whether a failed disk of any member has objects; they are not counted for this."""
    failed = (disk for disk in disk_list.all_disks() if has_failed(disk) and disk.has_marker)
    reported = (one for own in _reported_problems().values() for one in own)
    return any(_has_objects(disk.id) for disk in failed) or any(
        one["objects_at_risk"] for one in reported
    )


@cached_while_quiet
def _has_objects(disk_id: str) -> bool:
    return _has_many_bodies(disk_id) or lost_objects.versions_on([disk_id]).exists()


def _has_many_bodies(disk_id: str) -> bool:
    return len(body_locations.bodies_on(disk_id, limit=EXACT_COUNT_MAX)) >= EXACT_COUNT_MAX


def _store_problems(node_id: str, problems: list[DiskProblem]) -> None:
    """Store the disk problems that a member has sent by gossip, if they have changed."""
    row = cluster.snapshot().rows.get(node_id)
    if row is not None and (row.disk_problems or []) != problems[:PROBLEMS_MAX]:
        Node.objects.filter(pk=row.pk).update(disk_problems=problems[:PROBLEMS_MAX])
        cluster.invalidate_cache()


SECTION = Section(
    "disk-problems", list[DiskProblem], for_members=local_problems, on_arrival=_store_problems
)
