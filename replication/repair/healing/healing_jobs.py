"""Starts and runs healing jobs and scrubs, one round at a time."""

import contextlib
import math
from typing import Any

from celery import current_app
from django.conf import settings

from cluster import selectors as cluster_selectors
from cluster.core.node import Lifecycle
from replication.bodies.body_holders import current_plan
from replication.bodies.core.body_placement import Plan
from replication.jobs.controls import start_local
from replication.jobs.turns import run_jobs
from replication.log.sending.worker_wakeup import TASK_HEAL
from replication.models import OPEN_STATES, HealingItem, HealingJob, ItemKind, JobKind, JobState
from replication.repair import index_repair
from replication.repair.core.healing_schedule import REGULAR_SCAN, LastScan, next_scan
from replication.repair.healing import body_checks, fetch_and_rebalance, lost_body_search, scrub
from rs3gw.common import check_hours, clock, process_state
from rs3gw.common.background_tasks import next_run
from rs3gw.common.background_tasks.declarations import Queue
from rs3gw.common.background_tasks.next_run import AGAIN, IDLE, NextRun
from rs3gw.common.background_tasks.steps import run_steps

CHECK_SECONDS_MAX = 10.0
WALK_KINDS = (JobKind.AUDIT, JobKind.REBUILD)
REGULAR_SCRUB = "regular scrub"
REGULAR_TRANSITIONS = "lifecycle rules"
# The placement at the last round. A walk begins when it is stable, so several new nodes cause one.
_last_plan = [""]


@process_state.on_reset
def _reset_last_plan() -> None:
    _last_plan[0] = ""


def _open_jobs(*kinds: str) -> Any:
    return HealingJob.objects.filter(kind__in=kinds, state__in=OPEN_STATES).order_by("id")


def start_body_scan(kind: JobKind, reason: str, plan: Plan, *, author: str = "") -> HealingJob:
    """Start to check all bodies; raise `ControlError` if a job of that kind is open."""
    fields = {
        "plan_key": plan.key(),
        "given_up": list(plan.given_up),
        **body_checks.estimate_totals(kind),
    }
    return start_local(kind, reason, author=author, fields=fields)


def start_scrub(reason: str, *, author: str = "") -> HealingJob:
    """Start to read all bodies; raise `ControlError` if a scrub is open."""
    return start_local(JobKind.SCRUB, reason, author=author, fields=scrub.count_totals())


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


def heal_round() -> bool:
    """Check suspect bodies, start due jobs, run open ones; return whether to repeat at once."""
    lifecycle = cluster_selectors.read_fresh_snapshot().own.lifecycle
    if lifecycle not in {Lifecycle.ACTIVE, Lifecycle.LEAVING}:
        return False
    *_, should_repeat = run_steps(
        lambda: scrub.check_suspect_bodies(clock.monotonic() + CHECK_SECONDS_MAX),
        lambda: index_repair.repair_rows(*index_repair.unrepaired_row_ids()),
        lost_body_search.queue_found,
        lambda: _run_jobs(lifecycle),
    )
    return bool(should_repeat)


def _run_jobs(lifecycle: Lifecycle) -> bool:
    plan = current_plan()
    is_steady = _last_plan[0] == plan.key()
    _last_plan[0] = plan.key()
    if lifecycle == Lifecycle.ACTIVE and is_steady:
        _start_scan_if_due(plan)
        _start_repair()
    return run_jobs(_open_jobs(JobKind.DRAIN, JobKind.REPAIR, *WALK_KINDS)) or not is_steady


def _start_scan_if_due(plan: Plan) -> None:
    due = next_scan(
        _last_scan(), plan, now=clock.now(), interval_seconds=settings.RS3GW_AUDIT_INTERVAL_SECONDS
    )
    if due is None:
        return
    kind, reason = due
    if reason == REGULAR_SCAN and not check_hours.is_now():
        return
    HealingJob.objects.filter(kind__in=WALK_KINDS, state=JobState.RUNNING).update(
        state=JobState.DONE,
        finished_at=clock.utcnow(),
        last_error="Replaced by a new job, because nodes have joined or left.",
    )
    start_body_scan(JobKind(kind), reason, plan)


def next_healing() -> NextRun:
    """Return when `heal_round` next has work: at once while a job is open or a node is down."""
    has_work = (
        any(not node.is_routable for node in cluster_selectors.members())
        or _open_jobs(JobKind.DRAIN, JobKind.REPAIR, *WALK_KINDS)
        .exclude(state=JobState.PAUSED)
        .exists()
        or HealingItem.objects.filter(kind=ItemKind.CHECK).exists()
        or index_repair.unrepaired_row_ids()
    )
    if has_work:
        return AGAIN
    if lost_body_search.is_needed():
        return NextRun(lost_body_search.INTERVAL_SECONDS)
    ended_at = _last_scan().ended_at
    if ended_at is None:
        return IDLE
    return next_run.for_check(ended_at + settings.RS3GW_AUDIT_INTERVAL_SECONDS - clock.now())


def _last_scan() -> LastScan:
    last = HealingJob.objects.filter(kind__in=WALK_KINDS).order_by("-id").first()
    if last is None:
        return LastScan()
    return LastScan(
        plan_key=last.plan_key,
        given_up=tuple(last.given_up),
        ended_at=None if last.finished_at is None else last.finished_at.timestamp(),
        is_paused=last.state == JobState.PAUSED,
    )


def _start_repair() -> None:
    """Start to fetch the bodies that were recorded as missing, unless an open job does so."""
    count = fetch_and_rebalance.pending_fetches().count()
    # A refill that is paused must not hold up the repair of the other disks.
    refills = _open_jobs(JobKind.REFILL).exclude(state=JobState.PAUSED)
    if count and not _open_jobs(JobKind.REPAIR, *WALK_KINDS).exists() and not refills.exists():
        reason = f"objects that are missing or damaged here: {count}"
        start_local(JobKind.REPAIR, reason, fields={"total_bodies": count})


def scrub_round() -> None:
    """Start a scrub if one is due, and work on it and on the job of storage classes."""
    if check_hours.is_now() and _seconds_until_scrub() <= 0:
        start_scrub(REGULAR_SCRUB)
    run_jobs(_scrub_jobs_to_run())


def next_scrub() -> NextRun:
    """Return when `scrub_round` next has work."""
    if _scrub_jobs_to_run().exclude(state=JobState.PAUSED).exists():
        return AGAIN
    jobs = _open_jobs(JobKind.SCRUB, JobKind.TIERS).exclude(state=JobState.PAUSED)
    seconds = 0.0 if jobs.exists() else _seconds_until_scrub()
    return IDLE if seconds == math.inf else next_run.for_check(seconds)


def _scrub_jobs_to_run() -> Any:
    """Return the open jobs; outside the check hours, only those that an operator has started."""
    jobs = _open_jobs(JobKind.SCRUB, JobKind.TIERS)
    regular = (REGULAR_SCRUB, REGULAR_TRANSITIONS)
    return jobs if check_hours.is_now() else jobs.exclude(reason__in=regular)


def _seconds_until_scrub() -> float:
    last = HealingJob.objects.filter(kind=JobKind.SCRUB).order_by("-id").first()
    if last is None:
        return 0.0
    age_seconds = (clock.utcnow() - last.started_at).total_seconds()
    return math.inf if last.is_open else settings.RS3GW_SCRUB_INTERVAL_SECONDS - age_seconds
