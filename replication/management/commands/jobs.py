"""Show jobs, and start, pause, resume or cancel them."""

import argparse
from typing import Any

from django.core.management.base import CommandError

from replication.core.job_state import JobSpec
from replication.jobs import controls
from replication.models import OPEN_STATES, Comparison, CopyJob, HealingJob, Job, JobState
from rs3gw.common import clock
from rs3gw.common.management_command import AUTHOR, ReportCommand, table
from rs3gw.common.units import format_bytes, format_duration
from rs3gw.remote import node_parsers, terminal_views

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
    help = node_parsers.help_of("jobs")

    def add_arguments(self, parser: argparse.ArgumentParser) -> None:
        node_parsers.add_steps(parser, "jobs", {})
        shorthand = parser.add_mutually_exclusive_group()
        for name in STEPS:
            shorthand.add_argument(f"--{name}", metavar="NAME", help=f"the same as `{name} NAME`")

    def handle(self, *args: Any, **options: Any) -> None:
        action = options["step"]
        if action == "start":
            self._show_one(_start(options))
            return
        jobs = {job_name(job): job for job in _list_jobs()}
        if action:
            job = _find(jobs, options["name"])
            if action in STEPS:
                STEPS[action](job, author=AUTHOR)
                job.refresh_from_db()
            self._show_one(job)
            return
        for step, change in STEPS.items():
            if name := options[step]:
                change(_find(jobs, name), author=AUTHOR)
        rows = map(_cells, jobs.values())
        listed = list(map(_with_time_left, jobs.values()))
        lines = terminal_views.or_piped("jobs", listed, table(COLUMNS, rows))
        self.show([as_json(job) for job in jobs.values()], lines)

    def _show_one(self, job: Job) -> None:
        piped = table(COLUMNS, [_cells(job)])
        self.show(as_json(job), terminal_views.or_piped("jobs show", _with_time_left(job), piped))


def _find(jobs: dict[str, Job], name: str) -> Job:
    if name not in jobs:
        raise CommandError(f"There is no job {name!r}; `rs3gw jobs` lists them.")
    return jobs[name]


def _start(options: dict[str, Any]) -> Job:
    # Imported here, because the other steps start faster without the REST API.
    from replication.regions.copying.api import OrderSerializer

    form = OrderSerializer(
        data={name: options[name] for name in ("kind", "region", "bucket", "rule")}
    )
    if not form.is_valid():
        raise CommandError(" ".join(f"{name}: {why[0]}" for name, why in form.errors.items()))
    return controls.start(JobSpec(**form.validated_data), "asked for", author=AUTHOR)


def _list_jobs() -> list[Job]:
    """Return all jobs of the region, and the open ones of this node."""
    return [
        *CopyJob.objects.all(),
        *HealingJob.objects.filter(state__in=OPEN_STATES),
        *Comparison.objects.filter(state__in=OPEN_STATES),
    ]


def job_name(job: Job) -> str:
    return job.name if isinstance(job, CopyJob) else f"{job.kind}:{job.pk}"


def as_json(job: Job) -> dict[str, object]:
    values = {name: getattr(job, name) for name in JSON_FIELDS if hasattr(job, name)}
    return {"name": job_name(job), **values, "percent": job.percent}


def _with_time_left(job: Job) -> dict[str, object]:
    return {**as_json(job), "seconds_left": job.seconds_left}


def _cells(job: Job) -> tuple[str, ...]:
    left = job.seconds_left
    sent = (
        f"{job.sent_objects} ({format_bytes(job.sent_bytes)})" if isinstance(job, CopyJob) else "-"
    )
    return (
        job_name(job),
        job.state,
        f"{job.percent} %",
        "-" if left is None else format_duration(left),
        sent,
        str(getattr(job, "differing", "-")),
        str(getattr(job, "left", "-")),
        job.last_error or "-",
    )


def wait_for_job(job: Job) -> None:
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
