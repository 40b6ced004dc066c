"""`rs3gw import_bucket`: starts, shows and finishes imports from other S3 servers."""

import argparse
from collections.abc import Iterable, Iterator
from typing import Any

from django.core.management.base import CommandError

from replication.jobs import controls
from replication.models import Addressing, CopyJob, CopyKind
from replication.regions.connections.region_writes import S3Options, save_s3_region
from replication.regions.importing import import_jobs
from replication.regions.importing.core.import_plan import Options
from rs3gw.common import clock
from rs3gw.common.management_command import (
    AUTHOR,
    ReportCommand,
    add_json_option,
    read_secret,
    table,
)
from rs3gw.common.typed_arguments import Number
from rs3gw.common.typed_fields import SETTING_RATE
from rs3gw.common.units import format_bytes, format_duration, format_rate

COLUMNS = ("BUCKET", "FROM", "STATE", "PHASE", "DONE", "RATE", "LEFT", "DIFFER", "PROBLEM")
STEPS = {
    "finish": import_jobs.finish,
    "pause": controls.pause,
    "resume": controls.resume,
    "cancel": controls.cancel,
}
POLL_SECONDS = 1.0
JSON_FIELDS = (
    *("bucket", "region", "options", "state", "phase", "total_objects", "total_bytes"),
    *("done_objects", "done_bytes", "sent_objects", "sent_bytes", "differing", "repaired"),
    *("left", "causes", "sample", "worked_seconds", "last_error", "started_at", "finished_at"),
)


class Command(ReportCommand):
    help = (
        "Copy a bucket from any S3 server to this region. An object that has not arrived is "
        "fetched when a client asks for it, so clients can move at any time; `finish` copies the "
        "last differences."
    )

    def add_arguments(self, parser: argparse.ArgumentParser) -> None:
        actions = parser.add_subparsers(dest="action", required=True)
        start = actions.add_parser("start", help="start copying a bucket")
        start.add_argument("bucket", help="the bucket's name in this region")
        start.add_argument("--from", dest="region", required=True, help="name of the S3 region")
        start.add_argument(
            "--source-bucket", default="", help="the bucket's name at the source, if it differs"
        )
        start.add_argument("--versions", action="store_true", help="copy all versions")
        start.add_argument(
            "--limit", type=Number(SETTING_RATE), default=0, metavar="RATE", help="such as 20MiB/s"
        )
        start.add_argument(
            "--no-read-through",
            action="store_true",
            help="do not fetch objects that clients ask for",
        )
        region = start.add_argument_group("a server that is not an S3 region here yet")
        region.add_argument("--endpoint", action="append", default=[], metavar="URL")
        region.add_argument("--access-key", default="")
        region.add_argument("--secret-key-file", default="", help="- for standard input")
        region.add_argument("--signing-region", default="us-east-1")
        region.add_argument("--addressing", choices=Addressing.values, default="path")
        status = actions.add_parser("status", help="show imports")
        status.add_argument("bucket", nargs="?", default="")
        for name in STEPS:
            step = actions.add_parser(name, help=f"{name} an import")
            step.add_argument("bucket")
            step.add_argument(
                "--wait", action="store_true", help="wait until the import ends or is paused"
            )
            add_json_option(step)
        for action in (start, status):
            add_json_option(action)

    def handle(self, *args: Any, **options: Any) -> None:
        action = options["action"]
        if action == "start":
            self._start(options)
        elif action in STEPS:
            job = import_jobs.find(options["bucket"])
            STEPS[action](job, author=AUTHOR)
            if options["wait"]:
                _wait(job)
        jobs = CopyJob.objects.filter(kind=CopyKind.IMPORT)
        if options["bucket"]:
            jobs = jobs.filter(bucket=options["bucket"])
        self.show(
            [{name: getattr(job, name) for name in JSON_FIELDS} for job in jobs], _lines(jobs)
        )

    def _start(self, options: dict[str, Any]) -> None:
        if options["endpoint"]:
            if not options["secret_key_file"]:
                raise CommandError(
                    "Pass the secret key with --secret-key-file; use - to type it in."
                )
            keys = S3Options(
                access_key=options["access_key"],
                secret_key=read_secret(options["secret_key_file"]),
                signing_region=options["signing_region"],
                addressing=options["addressing"],
                creates_buckets=False,
            )
            save_s3_region(
                name=options["region"], endpoints=options["endpoint"], options=keys, author=AUTHOR
            )
        wanted = Options(
            source=options["source_bucket"] or options["bucket"],
            has_versions=options["versions"],
            reads_through=not options["no_read_through"],
            bytes_per_second=options["limit"],
        )
        import_jobs.start(
            bucket=options["bucket"], region=options["region"], options=wanted, author=AUTHOR
        )


def _lines(jobs: Iterable[CopyJob]) -> Iterator[str]:
    yield from table(COLUMNS, map(_cells, jobs))
    for job in jobs:
        for cause, count in sorted(job.causes.items()):
            keys = [example["key"] for example in job.sample if example["cause"] == cause]
            yield f"{job.bucket}: {count} {cause}, such as {keys[:3]}"
        if advice := import_jobs.operator_advice(job):
            yield f"{job.bucket}: {advice}"


def _is_copying(job: CopyJob) -> bool:
    return job.state == "running" and not import_jobs.operator_advice(job)


def _wait(job: CopyJob) -> None:
    job.refresh_from_db()
    while _is_copying(job):
        clock.sleep(POLL_SECONDS)
        job.refresh_from_db()


def _cells(job: CopyJob) -> tuple[str, ...]:
    left = job.seconds_left
    is_copying = _is_copying(job)
    rate = job.done_bytes / job.worked_seconds if job.worked_seconds else 0.0
    return (
        job.bucket,
        f"{job.region}/{Options.from_json(job.options).source}",
        job.state,
        job.phase or "-",
        f"{job.percent} % ({job.done_objects}, {format_bytes(job.done_bytes)})",
        format_rate(rate) if is_copying else "-",
        format_duration(left) if is_copying and left is not None else "-",
        str(job.differing),
        job.last_error or "-",
    )
