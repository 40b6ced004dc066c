"""Starts and runs healing jobs and scrubs, one round at a time."""

import contextlib
from typing import Any

from celery import current_app
from django.conf import settings

from cluster import selectors as cluster_selectors
from cluster.core.node import Lifecycle
from replication.jobs.controls import start_local
from replication.jobs.turns import run_jobs
from replication.log.body_holders import current_plan
from replication.log.core.body_placement import Plan
from replication.log.sending.worker_wakeup import TASK_HEAL
from replication.models import OPEN_STATES, HealingJob, JobKind, JobState
from replication.repair import index_repair
from replication.repair.core.healing_schedule import LastScan, next_scan
from replication.repair.healing import body_checks, fetch_and_rebalance, scrub
from rs3gw.common import clock, process_state
from rs3gw.common.background_tasks.declarations import Queue
from rs3gw.common.background_tasks.steps import run_steps

CHECK_SECONDS_MAX = 10.0
WALK_KINDS = (JobKind.AUDIT, JobKind.REBUILD)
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
    HealingJob.objects.filter(kind__in=WALK_KINDS, state=JobState.RUNNING).update(
        state=JobState.DONE,
        finished_at=clock.utcnow(),
        last_error="Replaced by a new job, because nodes have joined or left.",
    )
    start_body_scan(JobKind(kind), reason, plan)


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
    if count and not _open_jobs(JobKind.REPAIR, *WALK_KINDS).exists():
        reason = f"objects that are missing or damaged here: {count}"
        start_local(JobKind.REPAIR, reason, fields={"total_bodies": count})


def scrub_round() -> None:
    """Start a scrub if one is due, and work on it and on the job of storage classes."""
    if _is_scrub_due():
        start_scrub("regular scrub")
    run_jobs(_open_jobs(JobKind.SCRUB, JobKind.TIERS))


def _is_scrub_due() -> bool:
    last = HealingJob.objects.filter(kind=JobKind.SCRUB).order_by("-id").first()
    if last is None:
        return True
    age_seconds = (clock.utcnow() - last.started_at).total_seconds()
    return not last.is_open and age_seconds >= settings.RS3GW_SCRUB_INTERVAL_SECONDS
