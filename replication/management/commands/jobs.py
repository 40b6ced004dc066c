"""Show jobs, and pause, resume or cancel them."""

import argparse
from typing import Any

from django.core.management.base import CommandError

from replication.jobs import controls
from replication.models import OPEN_STATES, Comparison, CopyJob, HealingJob, Job, JobState
from rs3gw.common import clock
from rs3gw.common.management_command import AUTHOR, ReportCommand, add_json, table
from rs3gw.common.units import format_bytes, format_duration

COLUMNS = ("JOB", "STATE", "DONE", "LEFT", "SENT", "DIFFER", "UNSETTLED", "PROBLEM")
STEPS = {"pause": controls.pause, "resume": controls.resume, "cancel": controls.cancel}
STALL_SECONDS = 120.0
POLL_SECONDS = 0.5
JSON_FIELDS = (
    *("name", "kind", "state", "region", "bucket", "rule", "is_dry_run", "node"),
    *("total_objects", "total_bytes", "done_objects", "done_bytes", "sent_objects"),
    *("sent_bytes", "differing", "repaired", "left", "causes", "sample"),
    *("worked_seconds", "last_error"),
)


class Command(ReportCommand):
    help = (
        "Show the jobs that copy and compare buckets between regions, and the open jobs of this "
        "node; pause, resume or cancel one."
    )

    def add_arguments(self, parser: argparse.ArgumentParser) -> None:
        step = parser.add_mutually_exclusive_group()
        for name in STEPS:
            step.add_argument(f"--{name}", metavar="NAME", help=f"{name} this job")
        add_json(parser)

    def handle(self, *args: Any, **options: Any) -> None:
        jobs = {name_of(job): job for job in _jobs()}
        for step, change in STEPS.items():
            if name := options[step]:
                if name not in jobs:
                    raise CommandError(f"There is no job {name!r}; `rs3gw jobs` lists them.")
                change(jobs[name], author=AUTHOR)
        rows = map(_cells, jobs.values())
        self.show([as_json(job) for job in jobs.values()], table(COLUMNS, rows))


def _jobs() -> list[Job]:
    """Return all jobs of the region, and the open ones of this node."""
    return [
        *CopyJob.objects.all(),
        *HealingJob.objects.filter(state__in=OPEN_STATES),
        *Comparison.objects.filter(state__in=OPEN_STATES),
    ]


def name_of(job: Job) -> str:
    return job.name if isinstance(job, CopyJob) else f"{job.kind}:{job.pk}"


def as_json(job: Job) -> dict[str, object]:
    values = {name: getattr(job, name) for name in JSON_FIELDS if hasattr(job, name)}
    return {"name": name_of(job), **values, "percent": job.percent}


def _cells(job: Job) -> tuple[str, ...]:
    left = job.seconds_left
    sent = (
        f"{job.sent_objects} ({format_bytes(job.sent_bytes)})" if isinstance(job, CopyJob) else "-"
    )
    return (
        name_of(job),
        job.state,
        f"{job.percent} %",
        "-" if left is None else format_duration(left),
        sent,
        str(getattr(job, "differing", "-")),
        str(getattr(job, "left", "-")),
        job.last_error or "-",
    )


def follow(job: Job) -> None:
    """Wait until a job stops waiting or running; raise `CommandError` if it stalls."""
    last_done, deadline = -1, 0.0
    while job.state in (JobState.WAITING, JobState.RUNNING):
        now, done = clock.monotonic(), getattr(job, job.AMOUNTS[0])
        if done != last_done:
            last_done, deadline = done, now + STALL_SECONDS
        if now > deadline:
            reason = job.last_error or "Is `rs3gw worker` running?"
            raise CommandError(
                f"The job makes no progress: {reason} It stays open; `rs3gw jobs` shows it."
            )
        clock.sleep(POLL_SECONDS)
        job.refresh_from_db()
