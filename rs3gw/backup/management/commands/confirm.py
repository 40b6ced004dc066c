"""`rs3gw confirm`: lets a restored or copied node act as a node of its region."""

import argparse
import sys
from collections.abc import Iterator
from dataclasses import asdict
from typing import Any

from django.core.management.base import CommandError

from rs3gw.backup import confirming
from rs3gw.common import node_confirmation
from rs3gw.common.management_command import AUTHOR, ReportCommand, confirm
from rs3gw.remote import node_parsers, shared_reports


class Command(ReportCommand):
    help = node_parsers.help_of("confirm")

    def add_arguments(self, parser: argparse.ArgumentParser) -> None:
        node_parsers.add_options(parser, "confirm", {})

    def handle(self, *args: Any, **options: Any) -> None:
        before = confirming.status()
        if before.is_confirmed or options["dry_run"]:
            self.show(asdict(before), _status_lines(before))
            return
        self.progress(*_status_lines(before))
        if not options["yes"]:
            if not sys.stdin.isatty():
                raise CommandError("Nothing was changed. Add --yes to confirm this node.")
            confirm("Does this node replace the original for good?")
        confirming.confirm(author=AUTHOR, is_forced=options["force"])
        self.show({**asdict(before), "is_confirmed": True}, [f"{before.node_id} is confirmed."])


def _status_lines(status: confirming.Status) -> Iterator[str]:
    return shared_reports.confirmation(asdict(status), effect=node_confirmation.EFFECT)
