"""`rs3gw confirm`: lets a restored or copied node act as a node of its region."""

import argparse
import sys
from collections.abc import Iterator
from dataclasses import asdict
from typing import Any

from django.core.management.base import CommandError

from rs3gw.backup import confirming
from rs3gw.common import node_confirmation
from rs3gw.common.management_command import AUTHOR, ReportCommand, add_json_option, confirm


class Command(ReportCommand):
    help = (
        "Confirm that this restored or copied node replaces the original. It then deletes, "
        "replicates and notifies again. The node may be running or stopped."
    )

    def add_arguments(self, parser: argparse.ArgumentParser) -> None:
        parser.add_argument("--dry-run", action="store_true", help="only show what would start")
        parser.add_argument("--yes", action="store_true", help="do not ask")
        parser.add_argument(
            "--force", action="store_true", help="confirm although the original still answers"
        )
        add_json_option(parser)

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
    if status.is_confirmed:
        yield f"{status.node_id} is confirmed."
        return
    yield f"{status.node_id} is unconfirmed. {status.reason} {node_confirmation.EFFECT}"
    if status.obstacle:
        yield status.obstacle
    if status.original_runs_at:
        yield f"The original still runs at {status.original_runs_at}."
    yield "After the confirmation:"
    yield from (f"- {sentence}" for sentence in status.summary)
