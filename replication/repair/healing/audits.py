"""Audits ask the disks whether they have the files that the table names.

The regular one asks for a sample, so its cost is fixed. It notices a folder that was emptied by
hand; a single missing file is noticed by a read or by the scrub.
"""

import secrets

from django.conf import settings

from replication.jobs.controls import start_local
from replication.models import HealingItem, HealingJob, JobKind, JobState
from replication.repair.healing import queue_jobs
from rs3gw.bodies import copy_counts
from rs3gw.bodies.body_queue import NO_JOB
from rs3gw.bodies.census import member_tables, recording, sweeps
from rs3gw.bodies.census.body_states import View
from rs3gw.bodies.core.body_facts import Step
from rs3gw.bodies.core.body_placement import Load
from rs3gw.common import check_hours, clock
from rs3gw.storage.selectors import total_usage

FIRST = "first count of all objects"
REGULAR = "regular check of a sample"
AFTER_SAMPLE = "files of a sample were missing"
SAMPLE_BODIES = 500
# The sweep whose basis is the time of the last sample.
SAMPLE = "sample"
# The `phase` of a job whose sweep the census has yet to start.
_ASKED = 9


def start(reason: str, *, author: str = "") -> HealingJob:
    """Start to check all bodies; raise `ControlError` if a person's audit is open."""
    load = _all_bodies()
    fields = {"phase": _ASKED, "total_bodies": load.bodies, "total_bytes": load.size_bytes}
    for job in queue_jobs.open_jobs():
        if job.kind == JobKind.AUDIT and job.state == JobState.RUNNING and not job.changed_by:
            # The node has started that one by itself.
            queue_jobs.start_or_extend(
                JobKind.AUDIT, reason, load, {"phase": _ASKED, "changed_by": author}
            )
            job.refresh_from_db()
            if job.is_open:
                return job
    return start_local(JobKind.AUDIT, reason, author=author, fields=fields)


def _all_bodies() -> Load:
    (versions, size_bytes), counted = total_usage(), copy_counts.total()
    return Load(max(versions, counted.bodies), max(size_bytes, counted.size_bytes))


def start_due(view: View) -> None:
    """Hold the census's lock."""
    if all(name != member_tables.INDEX for name, *_ in member_tables.all_sweeps()):
        job = queue_jobs.start_or_extend(JobKind.AUDIT, FIRST, _all_bodies())
        sweeps.start(member_tables.INDEX, job)
        _note_sample()
    for asked in (job for job in queue_jobs.open_jobs() if is_starting(job)):
        sweeps.start(sweeps.AUDIT, asked.pk)
        _take_up_leftovers(asked.pk)
        HealingJob.objects.filter(pk=asked.pk).update(phase=0)
    if seconds_until_regular() <= 0 and check_hours.is_now():
        _start_regular(view)


def is_starting(job: HealingJob) -> bool:
    return job.phase == _ASKED


def seconds_until_regular() -> float:
    last = next((row[1] for row in member_tables.all_sweeps() if row[0] == SAMPLE), "0")
    return float(settings.RS3GW_AUDIT_INTERVAL_SECONDS - abs(clock.now() - float(last)))


def _note_sample() -> None:
    sweeps.start(SAMPLE, is_open=False, basis=str(clock.now()))


def _start_regular(view: View) -> None:
    names = sweeps.names_after(secrets.token_hex(8), SAMPLE_BODIES)
    names += sweeps.names_after("", SAMPLE_BODIES - len(names))
    job = NO_JOB
    if all(one.kind != JobKind.AUDIT for one in queue_jobs.open_jobs()):
        job = queue_jobs.start_or_extend(JobKind.AUDIT, REGULAR, Load(len(set(names))))
    _note_sample()
    _take_up_leftovers(job)
    # Bodies that are in the queue stay with their jobs.
    queued = HealingItem.objects.filter(sha256__in=names).values_list("sha256", flat=True)
    recording.count_and_queue(
        dict.fromkeys(set(names).difference(queued), job), view, requested=Step.STAT
    )


def _take_up_leftovers(job: int) -> None:
    queue_jobs.adopt_cancelled(job)
    queue_jobs.retry_given_up()


def widen_if_files_are_missing(job: HealingJob) -> bool:
    """Turn the check of a sample into one of all bodies, if over 1 % of it are missing."""
    if is_needed := job.reason == REGULAR and job.damaged_bodies > max(1, SAMPLE_BODIES // 100):
        queue_jobs.start_or_extend(JobKind.AUDIT, AFTER_SAMPLE, _all_bodies(), {"phase": _ASKED})
    return is_needed
