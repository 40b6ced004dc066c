"""Bring a bucket here from another S3 server, watch it, and end it."""

import argparse
from typing import Any

from django.core.management.base import CommandError

from replication.jobs import steering
from replication.models import Addressing, CopyJob, CopyKind
from replication.regions.core.imports import Options
from replication.regions.importing import imports
from replication.regions.region_writes import S3Options, save_s3_region
from rs3gw.common import clock
from rs3gw.common.report import AUTHOR, ReportCommand, add_json, secret_in
from rs3gw.common.units import format_bytes, format_duration, format_rate, parse_size

COLUMNS = ("BUCKET", "FROM", "STATE", "PHASE", "DONE", "RATE", "LEFT", "DIFFER", "PROBLEM")
STEPS = {
    "finish": imports.finish,
    "pause": steering.pause,
    "resume": steering.resume,
    "cancel": steering.cancel,
}
POLL_SECONDS = 1.0


class Command(ReportCommand):
    help = (
        "Copy a bucket from any S3 server to this region. An object that has not arrived is "
        "fetched when a client asks for it, so clients can move at any time; `finish` copies the "
        "last differences."
    )

    def add_arguments(self, parser: argparse.ArgumentParser) -> None:
        actions = parser.add_subparsers(dest="action", required=True)
        start = actions.add_parser("start", help="start to copy a bucket")
        start.add_argument("bucket", help="its name here")
        start.add_argument("--from", dest="region", required=True, help="name of the S3 region")
        start.add_argument("--source-bucket", default="", help="its name there, if it differs")
        start.add_argument("--versions", action="store_true", help="copy all versions")
        start.add_argument(
            "--limit", default="0", metavar="SIZE", help="maximum bytes per second, such as 20MiB"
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
            add_json(step)
        for action in (start, status):
            add_json(action)

    def handle(self, *args: Any, **options: Any) -> None:
        action = options["action"]
        if action == "start":
            self._start(options)
        elif action in STEPS:
            job = imports.find(options["bucket"])
            STEPS[action](job, author=AUTHOR)
            if options["wait"]:
                _wait(job)
        found = CopyJob.objects.filter(kind=CopyKind.IMPORT)
        if options["bucket"]:
            found = found.filter(bucket=options["bucket"])
        self._show(list(found), is_json=options["json"])

    def _start(self, options: dict[str, Any]) -> None:
        if options["endpoint"]:
            keys = S3Options(
                access_key=options["access_key"],
                secret_key=_secret_in(options["secret_key_file"]),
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
            bytes_per_second=_limit(options["limit"]),
        )
        imports.start(
            bucket=options["bucket"], region=options["region"], options=wanted, author=AUTHOR
        )

    def _show(self, found: list[CopyJob], *, is_json: bool) -> None:
        if is_json:
            self.write_json([as_json(job) for job in found])
            return
        self.write_table(COLUMNS, (_cells(job) for job in found))
        for job in found:
            for cause, count in sorted(job.causes.items()):
                keys = [one["key"] for one in job.sample if one["cause"] == cause]
                self.stdout.write(f"{job.bucket}: {count} {cause}, such as {keys[:3]}")
            advice = imports.advice_of(job)
            if advice:
                self.stdout.write(f"{job.bucket}: {advice}")


def _limit(text: str) -> int:
    size_bytes = parse_size(text)
    if size_bytes is None:
        raise CommandError("--limit takes bytes per second, such as 20MiB.")
    return size_bytes


def _secret_in(name: str) -> str:
    if not name:
        raise CommandError("Give the secret key by --secret-key-file, or - to type it.")
    return secret_in(name)


def _wait(job: CopyJob) -> None:
    job.refresh_from_db()
    while job.state == "running" and not imports.advice_of(job):
        clock.sleep(POLL_SECONDS)
        job.refresh_from_db()


def _cells(job: CopyJob) -> tuple[str, ...]:
    left = job.seconds_left
    is_moving = job.state == "running" and not imports.advice_of(job)
    rate = job.done_bytes / job.worked_seconds if job.worked_seconds else 0.0
    return (
        job.bucket,
        f"{job.region}/{Options.from_json(job.options).source}",
        job.state,
        job.phase or "-",
        f"{job.percent} % ({job.done_objects}, {format_bytes(job.done_bytes)})",
        format_rate(rate) if is_moving else "-",
        format_duration(left) if is_moving and left is not None else "-",
        str(job.differing),
        job.last_error or "-",
    )


def as_json(job: CopyJob) -> dict[str, object]:
    """Return an import as JSON values."""
    fields = (
        *("bucket", "region", "options", "state", "phase", "total_objects", "total_bytes"),
        *("done_objects", "done_bytes", "sent_objects", "sent_bytes", "differing", "repaired"),
        *("left", "causes", "sample", "worked_seconds", "last_error", "started_at", "finished_at"),
    )
    return {field: getattr(job, field) for field in fields}
