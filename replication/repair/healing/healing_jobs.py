"""The rounds of healing: one counts copies and keeps the jobs, one fetches and sends bodies."""

import contextlib
from collections.abc import Sequence
from functools import partial

from celery import current_app
from django.conf import settings
from django.db.models import Exists, OuterRef

from cluster import selectors as cluster_selectors
from cluster.core.node import Lifecycle
from cluster.services import leave_progress
from replication.bodies import body_queue, copy_counts
from replication.bodies.census import body_states, member_tables, rounds, sweeps
from replication.bodies.census.body_states import View
from replication.bodies.core.body_placement import Load
from replication.bodies.steps import batch_pacing, failed_disk_files, fetches, sends
from replication.log.sending.worker_wakeup import TASK_HEAL
from replication.models import BodyChange, HealingItem, HealingJob, ItemKind, JobKind, JobState
from replication.repair import index_repair
from replication.repair.healing import audits, disk_moves, lost_body_search, queue_jobs
from rs3gw.common import clock, stopping
from rs3gw.common.background_tasks import next_run
from rs3gw.common.background_tasks.declarations import Queue
from rs3gw.common.background_tasks.next_run import AGAIN, IDLE, NextRun
from rs3gw.common.background_tasks.steps import run_steps
from rs3gw.common.prepared_query import prepared_exists
from rs3gw.storage.disks import disk_priority
from rs3gw.storage.models import BodyLocation

COUNT_SECONDS_MAX = 20.0
HEAL_SECONDS_MAX = 120.0
_STEPS = {
    ItemKind.FETCH: fetches.run,
    ItemKind.SEND: sends.run,
    ItemKind.FORGET: failed_disk_files.forget,
}
_has_transfers = prepared_exists(
    HealingItem.objects.filter(
        kind__in=list(_STEPS), job=body_queue.NO_JOB, attempts__lt=body_queue.ATTEMPTS_MAX
    )
)


def request_round() -> None:
    """Ask the worker for a round of healing now, and not only by schedule."""
    with contextlib.suppress(Exception):
        current_app.send_task(
            TASK_HEAL,
            queue=Queue.MAINTAIN.value,
            expires=settings.RS3GW_HEAL_INTERVAL_SECONDS,
            ignore_result=True,
            retry=False,
        )


def _is_member() -> bool:
    return cluster_selectors.self_info().lifecycle in {Lifecycle.ACTIVE, Lifecycle.LEAVING}


def count_round(seconds_max: float = COUNT_SECONDS_MAX) -> None:
    """Run the census until it has caught up, and start and finish the jobs of the queue."""
    ends_at, finished = clock.monotonic() + seconds_max, set[str]()
    with rounds.try_lock() as is_ours:
        has_more = is_ours and _is_member()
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
    if given_up:
        kind, reason = JobKind.REBUILD, f"{', '.join(given_up)} failed and did not come back"
    return queue_jobs.start_or_extend(kind, reason, load, {"given_up": list(view.plan.given_up)})


def _update_jobs(view: View) -> None:
    for job in (job for job in queue_jobs.open_jobs() if job.state == JobState.RUNNING):
        queue_jobs.record_time(job)
        if job.kind == JobKind.DRAIN:
            _update_drain(job)
        elif not audits.is_starting(job):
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
    is_here = Exists(BodyLocation.objects.filter(sha256=OuterRef("sha256")))
    checks = HealingItem.objects.filter(kind=ItemKind.CHECK)
    return checks.filter(is_here).exists() or BodyChange.objects.filter(is_here).exists()


def _what_is_left(job: HealingJob, view: View) -> str:
    if count := body_queue.lost_items().count():
        return f"Objects without a copy on any reachable node: {count}."
    is_full = not view.region.members[view.region.own].room.rebuild_bytes
    if job.last_error.endswith(fetches.NO_ROOM) or (is_full and job.kind == JobKind.REBUILD):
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


def has_due_transfers() -> bool:
    return bool(body_queue.due(list(_STEPS), limit=1))


def heal_round() -> None:
    if not _is_member():
        return
    run_steps(
        lambda: index_repair.repair_rows(*index_repair.unrepaired_row_ids()),
        lost_body_search.queue_found,
        transfer_round,
    )


def transfer_round(seconds_max: float = HEAL_SECONDS_MAX) -> None:
    """Fetch and send what is due, the least protected first."""
    ends_at = clock.monotonic() + seconds_max
    with rounds.try_lock("transfers") as is_ours, disk_priority.behind_clients():
        while is_ours and clock.monotonic() < ends_at and not stopping.is_stopping():
            items = body_queue.due(list(_STEPS), limit=batch_pacing.ITEMS_MAX)
            if not items:
                return
            if queue_jobs.needs_repair_job(items):
                queue_jobs.start_repair()
            else:
                _carry_out(items)


def _carry_out(items: Sequence[HealingItem]) -> None:
    try:
        _STEPS[ItemKind(items[0].kind)](items)
    except Exception as error:
        # Or these items would come first again, and hold up all others.
        body_queue.record_failures(dict.fromkeys(items, repr(error)), gives_up=False)
        raise


def next_healing() -> NextRun:
    """Return when `heal_round` next has work; the census asks for it when a transfer is due."""
    if index_repair.unrepaired_row_ids():
        return AGAIN
    return NextRun(lost_body_search.INTERVAL_SECONDS) if lost_body_search.is_needed() else IDLE
