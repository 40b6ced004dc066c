"""Starts and runs scrubs, and runs the other jobs of this node that work in turns."""

import math
from concurrent.futures import Future, wait
from functools import partial
from typing import Any

from django.conf import settings

from replication.jobs.controls import start_local
from replication.jobs.turns import run_jobs
from replication.models import OPEN_STATES, HealingJob, JobKind, JobState
from replication.models.jobs import TAKEOVER_KINDS
from replication.repair.healing import disk_workers, file_scrub, scrub, scrub_budget
from replication.repair.healing.scrub_budget import REGULAR_SCRUB
from rs3gw.common import check_hours, clock
from rs3gw.common.background_tasks import next_run
from rs3gw.common.background_tasks.next_run import AGAIN, IDLE, NextRun
from rs3gw.common.prepared_query import prepared
from rs3gw.storage.disks import body_locations

REGULAR_TRANSITIONS = "lifecycle rules"
QUICK_SECONDS = 5.0
_KINDS_WITH_TURNS = (JobKind.SCRUB, JobKind.TIERS, *TAKEOVER_KINDS)
_last_scrub = prepared(HealingJob.objects.filter(kind=JobKind.SCRUB).order_by("-id")[:1])


def _open_jobs(*kinds: str) -> Any:
    return HealingJob.objects.filter(kind__in=kinds, state__in=OPEN_STATES).order_by("id")


def start_scrub(reason: str, *, author: str = "") -> HealingJob:
    """Start to read all bodies; raise `ControlError` if a scrub is open."""
    return start_local(JobKind.SCRUB, reason, author=author, fields=scrub.count_totals())


def scrub_round() -> None:
    """Start a scrub if one is due, and work on it and on the other jobs that have turns."""
    if check_hours.is_now() and _seconds_until_scrub() <= 0 and body_locations.is_whole():
        start_scrub(REGULAR_SCRUB)
    # The files of a small node are read in a moment, and the rest can follow in this round.
    wait(_start_disks(), QUICK_SECONDS)
    run_jobs(_scrub_jobs_to_run())


def _start_disks() -> list[Future[None]]:
    return [
        disk_workers.start(f"scrub {disk}", partial(file_scrub.read_disk, job.pk, disk))
        for job in filter(file_scrub.may_run, _open_jobs(JobKind.SCRUB))
        for disk in filter(body_locations.is_whole, file_scrub.unread_disks(job))
        if not scrub_budget.is_used_up(job, disk)
    ]


def next_scrub() -> NextRun:
    """Return when `scrub_round` next has work."""
    if 0 in map(_seconds_until_budget, _scrub_jobs_to_run().exclude(state=JobState.PAUSED)):
        return AGAIN
    jobs = _open_jobs(*_KINDS_WITH_TURNS).exclude(state=JobState.PAUSED)
    seconds = min(map(_seconds_until_budget, jobs)) if jobs else _seconds_until_scrub()
    return IDLE if seconds == math.inf else next_run.for_check(seconds)


def _seconds_until_budget(job: HealingJob) -> float:
    is_waiting = job.kind == JobKind.SCRUB and file_scrub.waits_for_budget(job)
    return scrub_budget.seconds_until_renewed(job) if is_waiting else 0.0


def _scrub_jobs_to_run() -> Any:
    """Return the open jobs; outside the check hours, only those that an operator has started."""
    jobs = _open_jobs(*_KINDS_WITH_TURNS)
    regular = (REGULAR_SCRUB, REGULAR_TRANSITIONS)
    return jobs if check_hours.is_now() else jobs.exclude(reason__in=regular)


def _seconds_until_scrub() -> float:
    last = next(iter(_last_scrub()), None)
    if last is None:
        return 0.0
    age_seconds = (clock.utcnow() - last.started_at).total_seconds()
    return math.inf if last.is_open else settings.RS3GW_SCRUB_INTERVAL_SECONDS - age_seconds
