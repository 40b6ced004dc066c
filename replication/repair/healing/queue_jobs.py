"""Manages the healing jobs that stand for work in the repair queue.

The queue has an item for each *body* (the stored bytes of an object) that needs work. A job groups
such items for the operator, and gives them a reason, a progress bar, and a switch to pause them.
"""

import threading
from collections.abc import Mapping, Sequence
from datetime import timedelta
from functools import partial

from django.db.models import Exists, F, OuterRef, Q, QuerySet

from cluster.rpc import peer_threads
from replication.jobs.controls import start_local
from replication.models import (
    OPEN_STATES,
    BodyChange,
    HealingItem,
    HealingJob,
    ItemKind,
    JobKind,
    JobState,
    RegionBody,
)
from rs3gw.bodies import body_holders, body_queue
from rs3gw.bodies.body_queue import ATTEMPTS_MAX, NO_JOB
from rs3gw.bodies.census import member_tables
from rs3gw.bodies.census.table_reports import OLDER_MS
from rs3gw.bodies.core.body_placement import Load
from rs3gw.bodies.steps import coding
from rs3gw.common import clock
from rs3gw.common.prepared_query import prepared
from rs3gw.storage import commit
from rs3gw.storage.short_transactions import delete_in_batches, update_in_batches

KINDS = (JobKind.AUDIT, JobKind.REBUILD, JobKind.REPAIR, JobKind.DRAIN)
# A longer time between two rounds was no work: the job was paused, or the node was down.
ROUND_SECONDS_MAX = 60.0
ADOPTED_ROWS = 2000
WAIT_SECONDS_MAX = 600.0

_starting_repair = threading.Lock()
open_jobs = prepared(HealingJob.objects.filter(kind__in=KINDS, state__in=OPEN_STATES))


def start_or_extend(
    kind: JobKind, reason: str, load: Load, fields: Mapping[str, object] | None = None
) -> int:
    """Return the open job of a kind, or a new one, with so much more to do."""
    job = next((job for job in open_jobs() if job.kind == kind), None) or start_local(kind, reason)
    HealingJob.objects.filter(pk=job.pk).update(reason=reason[:255], **fields or {})
    body_queue.add_to_job(job.pk, "total", load.bodies, load.size_bytes)
    return job.pk


def adopt(items: QuerySet[HealingItem], job: int) -> int:
    """Give the first of some items to a job; return how many."""
    sizes = dict(items.order_by().values_list("pk", "size_bytes")[:ADOPTED_ROWS])

    def write() -> None:
        HealingItem.objects.filter(pk__in=sizes).update(job=job)
        body_queue.add_to_job(job, "total", len(sizes), sum(sizes.values()))

    if sizes:
        commit.run(write)
    return len(sizes)


def needs_repair_job(items: Sequence[HealingItem]) -> bool:
    """Return whether these are fetches without a job, other than first attempts at new writes."""
    if (items[0].kind, items[0].job) != (ItemKind.FETCH, NO_JOB):
        return False
    if body_holders.current_plan().protection and items[0].disk in ("", coding.WORKER):
        rows = HealingItem.objects.filter(pk__in=[item.pk for item in items])
        return items[0].disk == coding.WORKER and _without_coding(rows).exists()
    new = RegionBody.objects.filter(was_protected=False, since_ms__gt=clock.now_ms() - OLDER_MS)
    first_attempts = [item.sha256 for item in items if not item.attempts]
    return new.filter(sha256__in=first_attempts).count() < len(items)


def _without_coding(items: QuerySet[HealingItem]) -> QuerySet[HealingItem]:
    """Keep the items of bodies that are damaged, or have lost protection that they had."""
    plan = body_holders.current_plan().protection
    if plan is None:
        return items
    had_all = Exists(RegionBody.objects.filter(pk=OuterRef("sha256"), was_protected=True))
    short = items.filter(live_copies__lt=min(plan.copies, body_queue.COPIES_MAX))
    return short.filter(Q(is_requested=True) | Q(had_all))


def start_repair(disk: str) -> None:
    """Show the due fetches from a disk that belong to no job as a repair."""
    soon = clock.utcnow() + timedelta(seconds=1)
    due = HealingItem.objects.filter(
        kind=ItemKind.FETCH, disk=disk, job=NO_JOB, next_attempt_at__lte=soon
    )

    def adopt_next() -> int:
        job = start_or_extend(JobKind.REPAIR, "objects are missing or damaged here", Load())
        return adopt(_without_coding(due) if disk == coding.WORKER else due, job)

    peer_threads.release_database()
    with _starting_repair:
        while commit.run(adopt_next) == ADOPTED_ROWS:
            pass


def has_work(job: HealingJob) -> bool:
    """Return whether a sweep, an item or a look at a body is left; hold the census's lock."""
    items = HealingItem.objects.filter(job=job.pk)
    # In this order: a finished item becomes a change.
    return (
        any(is_open and of == job.pk for _, _, is_open, of in member_tables.all_sweeps())
        or items.filter(attempts__lt=ATTEMPTS_MAX).exists()
        or items.filter(next_attempt_at__lt=body_queue.NEVER).exists()
        or BodyChange.objects.filter(job=job.pk).exists()
    )


def end_long_waits(job: HealingJob) -> None:
    """Remove a job's waiting items if the job has made no progress for `WAIT_SECONDS_MAX`.

    These items wait for other nodes to make files, which may never happen if a disk there is full.
    This node's spare files stay until those files exist, and are then deleted without a job.
    """
    if (clock.utcnow() - (job.advanced_at or job.started_at)).total_seconds() > WAIT_SECONDS_MAX:
        delete_in_batches(HealingItem.objects.filter(kind=ItemKind.WAIT, job=job.pk))


def record_time(job: HealingJob, *, has_waited: bool = False) -> None:
    """Add the time since the last round to the time that a job has worked.

    Args:
        has_waited: Whether the job only waited in this round. That time is not added, so that days
            of waiting for a disk do not lower the job's rate.
    """
    now = clock.utcnow()
    seconds = (now - (job.worked_at or job.started_at)).total_seconds()
    is_work = 0 < seconds < ROUND_SECONDS_MAX and not has_waited
    worked = F("worked_seconds") + (seconds if is_work else 0.0)
    rows = HealingJob.objects.filter(pk=job.pk)
    commit.run(partial(rows.update, worked_at=now, worked_seconds=worked))


def finish(job: HealingJob, problem: str = "") -> None:
    """End a running job. Items that it has given up wait for a new copy or the next audit."""
    has_ended = HealingJob.objects.filter(pk=job.pk, state=JobState.RUNNING).update(
        state=JobState.DONE,
        finished_at=clock.utcnow(),
        last_error=problem,
        total_bodies=F("done_bodies"),
        total_bytes=F("done_bytes"),
    )
    # Afterwards, so that an item which it got just now is not stranded.
    while has_ended and adopt(HealingItem.objects.filter(job=job.pk), NO_JOB):
        pass


def retry_given_up() -> None:
    """Give each item that has used up its attempts one more."""
    now = clock.utcnow()
    given_up = HealingItem.objects.filter(
        kind__in=ItemKind.values, attempts=ATTEMPTS_MAX, next_attempt_at__gt=now
    )
    update_in_batches(given_up, next_attempt_at=now)


def adopt_cancelled(job: int) -> None:
    """Give a job the items of all jobs that have ended."""
    owners, last = HealingItem.objects.order_by("job").values_list("job", flat=True), NO_JOB
    while last := owners.filter(job__gt=last).first() or NO_JOB:
        if not HealingJob.objects.filter(pk=last, state__in=OPEN_STATES).exists():
            while adopt(HealingItem.objects.filter(job=last), job):
                pass
