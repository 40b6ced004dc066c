"""`rs3gw import_minio`: imports a whole MinIO, or does a dry run."""

import argparse
from collections.abc import Iterator
from dataclasses import asdict
from pathlib import Path
from typing import Any

from django.core.management.base import CommandError

from rs3gw.common.management_command import AUTHOR, ReportCommand, add_json_option, read_secret
from rs3gw.common.typed_arguments import Number
from rs3gw.common.typed_fields import SETTING_RATE
from rs3gw.minio import services
from rs3gw.minio.core.exports import UNPACKED_BYTES_MAX
from rs3gw.minio.import_report import Report
from rs3gw.minio.import_request import FIELDS, ImportRequest

PASSTHROUGH_OPTIONS = (
    "endpoint",
    "access_key",
    "name",
    "prefix",
    "signing_region",
    "with_root_key",
)


class Command(ReportCommand):
    help = (
        "Create MinIO's buckets, settings, users, keys, groups and policies from its exports, and "
        "start to copy its objects. `import_bucket` shows and finishes the copies."
    )

    def add_arguments(self, parser: argparse.ArgumentParser) -> None:
        add = parser.add_argument
        add("endpoint", help=FIELDS["endpoint"].help_text)
        add("--access-key", required=True, help=FIELDS["access_key"].help_text)
        add("--secret-key-file", required=True, help="- for standard input")
        add("--bucket-export", required=True, metavar="ZIP", help="mc admin cluster bucket export")
        add("--iam-export", metavar="ZIP", help="mc admin cluster iam export")
        add("--dry-run", action="store_true", help="change nothing")
        add("--name", default=FIELDS["name"].default, help=FIELDS["name"].help_text)
        add("--prefix", default="", help=FIELDS["prefix"].help_text)
        add(
            "--signing-region",
            default=FIELDS["signing_region"].default,
            help="MinIO's region, if it has one",
        )
        add("--with-root-key", action="store_true", help=FIELDS["with_root_key"].help_text)
        add(
            "--limit",
            type=Number(SETTING_RATE),
            default=0,
            metavar="RATE",
            help="for each bucket, such as 20MiB/s",
        )
        add_json_option(parser)

    def handle(self, *args: Any, **options: Any) -> None:
        spec = ImportRequest(
            **{name: options[name] for name in PASSTHROUGH_OPTIONS},
            secret_key=read_secret(options["secret_key_file"]),
            bucket_export=_read_archive(options["bucket_export"]),
            iam_export=_read_archive(options["iam_export"]) if options["iam_export"] else b"",
            bytes_per_second=options["limit"],
            author=AUTHOR,
        )
        report = services.run_import(spec, is_dry_run=options["dry_run"])
        self.show(asdict(report), _report_lines(report))


def _report_lines(report: Report) -> Iterator[str]:
    for item in report.items:
        head = f"{item.result:8} {item.kind:8} {item.name}"
        for line in (head, *(f"{'':18}! {note}" for note in item.notes)):
            yield line if line.isprintable() else ascii(line)
    yield report.summary
    if not report.is_dry_run:
        yield "Follow the progress with: rs3gw import_bucket status"


def _read_archive(name: str) -> bytes:
    try:
        with Path(name).open("rb") as file:
            data = file.read(UNPACKED_BYTES_MAX)
    except OSError as error:
        raise CommandError(f"{name} cannot be read: {error}") from None
    if not data:
        raise CommandError(f"{name} is empty. Export it again.")
    return data
