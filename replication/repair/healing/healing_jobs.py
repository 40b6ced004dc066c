"""The rounds of healing: one counts copies and keeps the jobs, one repairs the index."""

from functools import partial

from django.db.models import Exists, OuterRef

from cluster import selectors as cluster_selectors
from cluster.core.node import Lifecycle
from cluster.services import leave_progress
from replication.models import BodyChange, HealingItem, HealingJob, ItemKind, JobKind, JobState
from replication.repair import index_repair
from replication.repair.healing import (
    audits,
    disk_moves,
    disk_workers,
    lost_body_search,
    queue_jobs,
)
from rs3gw.bodies import awaited_objects, body_queue, copy_counts
from rs3gw.bodies.census import body_states, member_tables, rounds, sweeps
from rs3gw.bodies.census.body_states import View
from rs3gw.bodies.core.body_placement import Load
from rs3gw.bodies.steps import fetch_room
from rs3gw.common import clock, stopping
from rs3gw.common.background_tasks import next_run
from rs3gw.common.background_tasks.next_run import AGAIN, IDLE, NextRun
from rs3gw.common.background_tasks.steps import run_steps
from rs3gw.common.prepared_query import prepared_exists
from rs3gw.storage.disks import body_locations
from rs3gw.storage.models import BodyLocation

COUNT_SECONDS_MAX = 20.0
_has_transfers = prepared_exists(
    HealingItem.objects.filter(
        kind__in=disk_workers.TRANSFER_KINDS,
        job=body_queue.NO_JOB,
        attempts__lt=body_queue.ATTEMPTS_MAX,
    )
)


def count_round(seconds_max: float = COUNT_SECONDS_MAX) -> None:
    """Run the census until it has caught up, and start and finish the jobs of the queue."""
    ends_at, finished = clock.monotonic() + seconds_max, set[str]()
    with rounds.try_lock() as is_ours:
        has_more = is_ours and disk_workers.is_member()
        while has_more:
            disk_moves.start_refills()
            view = body_states.current_view()
            _start_sweeps(view)
            has_more = rounds.take_changes(view, finished) | sweeps.advance(view)
            has_more = has_more or _has_new_tables(view)
            if not has_more or clock.monotonic() >= ends_at or stopping.is_stopping():
                _update_jobs(view)
                disk_moves.update_jobs(view)
                return


def _has_new_tables(view: View) -> bool:
    unknown = {name for name, member in view.region.members.items() if not member.is_known}
    now = body_states.current_view().region.members if unknown else {}
    return any(now[name].is_known for name in unknown.intersection(now))


def _start_sweeps(view: View) -> None:
    audits.start_due(view)
    sweeps.start_for_map(view, partial(_job_for_map, view))
    drain = view.jobs.get((JobKind.DRAIN, ""))
    if drain and view.region.members[view.region.own].is_leaving and not _has_leave_sweep(drain):
        sweeps.start(sweeps.LEAVE, drain)
    if sweeps.start_due(view):
        queue_jobs.retry_given_up()


def _job_for_map(view: View, share: float, given_up: list[str]) -> int:
    total = copy_counts.total()
    load = Load(round(share * total.bodies), round(share * total.size_bytes))
    kind, reason = JobKind.AUDIT, "the nodes that store objects have changed"
    if view.plan.protection:
        reason = "the protection, the nodes or their disks have changed"
    if given_up:
        kind, reason = JobKind.REBUILD, f"{', '.join(given_up)} failed and did not come back"
    return queue_jobs.start_or_extend(kind, reason, load, {"given_up": list(view.plan.given_up)})


def _update_jobs(view: View) -> None:
    for job in (job for job in queue_jobs.open_jobs() if job.state == JobState.RUNNING):
        queue_jobs.record_time(job)
        if job.kind == JobKind.DRAIN:
            _update_drain(job)
        elif not audits.is_starting(job):
            queue_jobs.end_long_waits(job)
            # The damage that its last items have found must be seen.
            is_done = not queue_jobs.has_work(job)
            job.refresh_from_db()
            if not audits.widen_if_files_are_missing(job) and is_done:
                queue_jobs.finish(job, _what_is_left(job, view))


def _update_drain(job: HealingJob) -> None:
    if cluster_selectors.read_fresh_snapshot().own.lifecycle != Lifecycle.LEAVING:
        queue_jobs.finish(job, "The node is no longer leaving.")
    elif stuck := HealingItem.objects.filter(kind=ItemKind.CHECK, attempts__gt=0).first():
        HealingJob.objects.filter(pk=job.pk).update(
            last_error=f"{stuck.sha256[:16]}…: {stuck.last_error}. `rs3gw protection list` names "
            "its objects: write them again, or delete them."
        )
    elif _has_leave_sweep(job.pk) and not (_may_bring_sends() or queue_jobs.has_work(job)):
        queue_jobs.finish(job)


def _has_leave_sweep(job: int) -> bool:
    return any((name, of) == (sweeps.LEAVE, job) for name, _, _, of in member_tables.all_sweeps())


def _may_bring_sends() -> bool:
    now = cluster_selectors.snapshot()
    if leave_progress.unfinished_run() and now.peers and not now.is_closed_by_leave:
        return True
    is_here = Exists(BodyLocation.objects.filter(body_locations.is_file_of(OuterRef("sha256"))))
    checks = HealingItem.objects.filter(kind=ItemKind.CHECK)
    return (
        awaited_objects.is_any_only_here()
        or checks.filter(is_here).exists()
        or BodyChange.objects.filter(is_here).exists()
    )


def _what_is_left(job: HealingJob, view: View) -> str:
    if count := body_queue.lost_items().count():
        return f"Objects without a copy on any reachable node: {count}."
    is_full = not view.region.members[view.region.own].room.rebuild_bytes
    if job.last_error.endswith(fetch_room.NO_ROOM) or (is_full and job.kind == JobKind.REBUILD):
        return "This node has no room for more copies. They are made when a node has room."
    return job.last_error if HealingItem.objects.filter(job=job.pk).exists() else ""


def next_count() -> NextRun:
    """Return when `count_round` next has work, unless a commit or a disk brings some."""
    has_work = (
        # A node is given up without a commit.
        any(not node.is_routable for node in cluster_selectors.members())
        or len(body_queue.running_jobs()) > 1
        or not member_tables.own_status()["is_whole"]
        or _has_transfers()
        or sweeps.is_any_waiting()
        or rounds.has_changes()
    )
    return AGAIN if has_work else next_run.for_check(audits.seconds_until_regular())


def heal_round() -> None:
    if not disk_workers.is_member():
        return
    run_steps(
        lambda: index_repair.repair_rows(*index_repair.unrepaired_row_ids()),
        lost_body_search.queue_found,
    )


def next_healing() -> NextRun:
    """Return when `heal_round` next has work."""
    if index_repair.unrepaired_row_ids():
        return AGAIN
    return NextRun(lost_body_search.INTERVAL_SECONDS) if lost_body_search.is_needed() else IDLE
