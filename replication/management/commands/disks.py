"""`rs3gw disks`: lists, adds, drains, replaces and removes the disks of this node."""

import argparse
from collections.abc import Iterator, Sequence
from dataclasses import asdict
from typing import Any

from replication.models import HealingJob
from replication.repair.healing import disk_jobs, disk_reports, lost_objects
from replication.repair.healing.disk_reports import DiskReport
from replication.repair.healing.lost_objects import LostObject
from rs3gw.common import data_owner
from rs3gw.common.management_command import AUTHOR, ReportCommand, table
from rs3gw.common.typed_arguments import Number
from rs3gw.common.typed_fields import RATE
from rs3gw.common.units import format_bytes
from rs3gw.remote import node_parsers, terminal_views
from rs3gw.storage.disks import disk_changes

READINGS: node_parsers.Readings = {
    "limit": {"type": Number(RATE), "default": 0},
    "after": {"type": Number(), "default": 0},
}


class Command(ReportCommand):
    help = node_parsers.help_of("disks")

    def add_arguments(self, parser: argparse.ArgumentParser) -> None:
        node_parsers.add_steps(parser, "disks", READINGS)

    def handle(self, *args: Any, **options: Any) -> None:
        data_owner.switch_user()
        job: dict[str, Any] = {
            "limit_bytes_per_second": int(options.get("limit", 0)),
            "author": AUTHOR,
        }
        match options["step"]:
            case "add":
                self._show_job(disk_jobs.add(options["path"], **job))
            case "drain":
                self._show_job(disk_jobs.drain(options["id"], **job))
            case "replace":
                self._show_job(disk_jobs.replace(options["id"], options["path"], **job))
            case "remove":
                disk = disk_changes.named(options["id"])
                disk_changes.remove(disk)
                self.show({"removed": disk.id}, [f"Removed {disk.path or disk.id}."])
            case "lost":
                lost = list(_all_lost_objects(int(options["after"])))
                found = {"results": list(map(asdict, lost))}
                self.show(found, terminal_views.or_piped("disks lost", found, _lost_lines(lost)))
            case _:
                disks = disk_reports.local_reports()
                found = {"results": list(map(asdict, disks))}
                self.show(found, terminal_views.or_piped("disks", found, _disk_lines(disks)))

    def _show_job(self, job: HealingJob) -> None:
        text = f"Started: {job.get_kind_display()}. `rs3gw disks` shows the progress."
        self.show({"id": job.pk, "kind": job.kind, "disk": job.disk}, [text])


def _disk_lines(disks: Sequence[DiskReport]) -> Iterator[str]:
    if not disks:
        yield "All objects are in the data directory. `rs3gw disks add PATH` adds a disk."
        return
    rows = [
        [
            disk.id,
            disk.path or "-",
            disk.use,
            disk.state,
            f"{format_bytes(disk.free_bytes)} of {format_bytes(disk.total_bytes)}",
            f"{disk.objects_at_risk:,}",
            "-" if disk.job is None else f"{disk.job_percent} %",
            f"{disk.problem} {disk.job_problem}",
        ]
        for disk in disks
    ]
    yield from table(["ID", "PATH", "USE", "STATE", "FREE", "AT RISK", "JOB", "PROBLEM"], rows)


def _all_lost_objects(after: int | None) -> Iterator[LostObject]:
    while after is not None:
        found = lost_objects.page(after)
        yield from found.results
        after = found.next_after


def _lost_lines(lost: Sequence[LostObject]) -> Iterator[str]:
    if not lost:
        yield "No object lacks a copy because of a failed disk."
        return
    rows = [
        [
            one.bucket,
            one.version_id,
            "yes" if one.has_other_copy else one.other_region or "no",
            _printable(one.key),
        ]
        for one in lost
    ]
    yield from table(["BUCKET", "VERSION", "OTHER COPY", "KEY"], rows)


def _printable(key: str) -> str:
    return key if key.isprintable() else repr(key)
