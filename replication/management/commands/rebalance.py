"""`rs3gw rebalance`: moves bodies to the nodes where they belong, or previews that."""

import argparse
from collections.abc import Iterator
from dataclasses import asdict
from typing import Any

from django.core.management.base import CommandError

from replication.log.body_holders import current_plan
from replication.log.core.body_placement import Load, Plan
from replication.models import JobKind
from replication.repair.healing import body_health, healing_jobs
from replication.repair.healing.body_health import Preview
from rs3gw.common.management_command import ReportCommand, add_json_option
from rs3gw.common.units import format_bytes


class Command(ReportCommand):
    help = (
        "Start a job that moves large objects to the nodes where they belong. With --dry-run, only "
        "show what each node holds and what would move."
    )

    def add_arguments(self, parser: argparse.ArgumentParser) -> None:
        parser.add_argument("--dry-run", action="store_true", help="move nothing")
        change = parser.add_mutually_exclusive_group()
        change.add_argument("--leaving", metavar="NODE", help="preview as if this node had left")
        change.add_argument(
            "--weight", metavar="NODE=WEIGHT", help="preview as if a node had this weight"
        )
        add_json_option(parser)

    def handle(self, *args: Any, **options: Any) -> None:
        is_hypothetical = bool(options["leaving"] or options["weight"])
        if is_hypothetical and not options["dry_run"]:
            raise CommandError("--leaving and --weight are for --dry-run: nothing is changed here.")
        preview = body_health.preview(_plan(options))
        if not options["dry_run"]:
            healing_jobs.start_body_scan(JobKind.AUDIT, "rs3gw rebalance", current_plan())
        self.show(asdict(preview), _lines(preview))
        if not options["dry_run"]:
            self.progress("\nThe worker will now check the placement of all objects.")


def _lines(preview: Preview) -> Iterator[str]:
    for node_id, load in preview.before.items():
        after = preview.after.get(node_id)
        afterwards = _format_load(after) if after else "gone"
        yield f"{node_id}: {_format_load(load)}; afterwards {afterwards}"
    for move in preview.moves:
        yield f"{move.giver} to {move.taker}: {_format_load(move.load)}"
    yield f"{format_bytes(sum(move.load.size_bytes for move in preview.moves))} to move in total."
    yield from preview.violations


def _format_load(load: Load) -> str:
    return f"{load.bodies} bodies, {format_bytes(load.size_bytes)}"


def _plan(options: dict[str, Any]) -> Plan | None:
    if options["leaving"]:
        return body_health.plan_with_weight(options["leaving"], weight=0.0)
    if not options["weight"]:
        return None
    node_id, _, text = str(options["weight"]).partition("=")
    try:
        return body_health.plan_with_weight(node_id, weight=float(text))
    except ValueError:
        raise CommandError("--weight takes NODE=WEIGHT, such as node-1=0.5.") from None
