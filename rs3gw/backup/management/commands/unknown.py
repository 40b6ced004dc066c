"""`rs3gw unknown`: the files that this node's index does not know."""

import argparse
import sys
from collections.abc import Iterator
from dataclasses import asdict
from pathlib import Path
from typing import Any

from django.core.management.base import CommandError

from rs3gw.backup import unknown_report
from rs3gw.common.management_command import ReportCommand, add_json_option, confirm
from rs3gw.common.units import format_bytes
from rs3gw.storage.disks import location_fill


class Command(ReportCommand):
    help = "Show or delete the files that a restored, older or new index does not know."

    def add_arguments(self, parser: argparse.ArgumentParser) -> None:
        step = parser.add_mutually_exclusive_group()
        step.add_argument("--paths", action="store_true", help="print the path of each file")
        step.add_argument(
            "--export",
            type=Path,
            nargs="?",
            const="unknown-files",
            metavar="DIR",
            help="write them there (default: ./unknown-files), with pieces joined",
        )
        step.add_argument("--delete", action="store_true", help="delete them permanently")
        parser.add_argument("--yes", action="store_true", help="do not ask")
        add_json_option(parser)

    def handle(self, *args: Any, **options: Any) -> None:
        location_fill.finish()
        if options["paths"]:
            paths = list(unknown_report.paths())
            self.keep_long_lines()
            self.show(paths, paths)
            return
        if options["export"]:
            self._export(options["export"])
            return
        found = unknown_report.report()
        if not options["delete"] or not found.files:
            self.show(asdict(found), _lines(found))
            return
        self.progress(*_lines(found))
        if not options["yes"]:
            if not sys.stdin.isatty():
                raise CommandError("Nothing was changed. Add --yes to delete these files.")
            confirm("They may be the only copies of lost objects. Delete them permanently?")
        unknown_report.delete(files=found.files)
        self.show(asdict(found), [f"The node deletes {found.amount()} in the background."])

    def _export(self, directory: Path) -> None:
        results = dict(unknown_report.export(directory))
        unreadable = [name for name, is_written in results.items() if not is_written]
        files = len(results) - len(unreadable)
        lines = [f"Files written to {directory}: {files:,}."]
        lines += [f"Damaged, or too few pieces: {name}" for name in unreadable]
        self.show({"files": files, "unreadable": unreadable}, lines)


def _lines(found: unknown_report.UnknownFiles) -> Iterator[str]:
    amount = found.amount() if found.files else "no files"
    yield f"The node keeps {amount} that its index does not know."
    for one in found.stores:
        written = f"{one.oldest:%Y-%m-%d %H:%M} to {one.newest:%Y-%m-%d %H:%M} UTC"
        yield f"- {one.store}: {one.files:,}, {format_bytes(one.size_bytes)}, written {written}"
    if found.unsearched:
        yield f"Not searched yet: {', '.join(found.unsearched)}."
