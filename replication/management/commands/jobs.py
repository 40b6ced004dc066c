"""Show jobs, and start, pause, resume or cancel them."""

import argparse
from typing import Any

from django.core.management.base import CommandError

from replication.core.job_state import JobSpec
from replication.jobs import controls
from replication.models import OPEN_STATES, Comparison, CopyJob, HealingJob, Job, JobState
from rs3gw.common import clock
from rs3gw.common.management_command import AUTHOR, ReportCommand, table
from rs3gw.common.typed_arguments import add_json_to_subcommands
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
        "node; start, pause, resume or cancel one."
    )

    def add_arguments(self, parser: argparse.ArgumentParser) -> None:
        actions = parser.add_subparsers(dest="action")
        shorthand = parser.add_mutually_exclusive_group()
        for name in ("show", *STEPS):
            actions.add_parser(name, help=f"{name} a job").add_argument("name")
        for name in STEPS:
            shorthand.add_argument(f"--{name}", metavar="NAME", help=f"the same as `{name} NAME`")
        start = actions.add_parser("start", help="start a job: backfill, verify or resync")
        start.add_argument("kind")
        start.add_argument("region")
        start.add_argument("--bucket", default="", help="default: all buckets that have rules")
        start.add_argument("--rule", default="", help="for a backfill: the name of the rule")
        add_json_to_subcommands(parser, actions.choices.values())

    def handle(self, *args: Any, **options: Any) -> None:
        action = options["action"]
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
        self.show([as_json(job) for job in jobs.values()], table(COLUMNS, rows))

    def _show_one(self, job: Job) -> None:
        self.show(as_json(job), table(COLUMNS, [_cells(job)]))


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
