"""Make this region the main region, or show what that would lose."""

import argparse
import sys
from collections.abc import Iterator
from dataclasses import asdict
from typing import Any

from django.core.management.base import CommandError

from replication.regions.failover import main_sites, operator_steps, report_exchange, takeover_plan
from replication.regions.failover.core import (
    COMPARE_SECONDS_MAX,
    HOLD_SECONDS,
    HOLD_SECONDS_MAX,
    Decision,
)
from rs3gw.common import clock
from rs3gw.common.management_command import AUTHOR, ReportCommand, add_json_option, confirm, table
from rs3gw.common.typed_arguments import Number
from rs3gw.common.typed_fields import SECONDS
from rs3gw.common.units import format_bytes, format_duration

HEAD = (
    "bucket",
    "main region",
    "missing here",
    "writes at risk",
    "estimated since",
    "missing there",
)


class Command(ReportCommand):
    help = (
        "Show the main region of each bucket and what a fail-over would lose, or start a fail-over."
    )

    def add_arguments(self, parser: argparse.ArgumentParser) -> None:
        parser.add_argument("action", nargs="?", choices=["promote", *operator_steps.STEPS])
        parser.add_argument("region", nargs="?", help="the new main region: this node's region")
        parser.add_argument(
            "--other-region",
            default="",
            help="required if fail-over is agreed with several regions",
        )
        parser.add_argument(
            "--buckets", type=lambda text: text.split(","), default=[], help="only these: a,b"
        )
        parser.add_argument(
            "--force",
            action="store_true",
            help="switch immediately and accept that writes may be lost",
        )
        parser.add_argument(
            "--hold-seconds",
            type=Number(SECONDS),
            default=HOLD_SECONDS,
            help="longest time to refuse writes",
        )
        parser.add_argument("--yes", action="store_true", help="do not ask for confirmation")
        add_json_option(parser)

    def handle(self, *args: Any, **options: Any) -> None:
        other, action = report_exchange.require_partner(options["other_region"]), options["action"]
        if action == "promote":
            self._promote(other, options)
        elif options["region"] or options["force"] or (action and options["buckets"]):
            raise CommandError("Only promote takes a region, --buckets and --force.")
        elif action:
            operator_steps.STEPS[action](other, author=AUTHOR)
        current = takeover_plan.build_plan(other, options["buckets"], asks=not action)
        self.show(asdict(current), [] if action == "promote" else _lines(current))

    def _promote(self, other: str, options: dict[str, Any]) -> None:
        region, buckets, force = options["region"], options["buckets"], options["force"]
        if not region:
            raise CommandError("Name the new main region: rs3gw failover promote REGION")
        operator_steps.require_local_region(region)
        preview = takeover_plan.build_plan(other, buckets)
        self.progress(*_lines(preview))
        rows = operator_steps.check_promotion(preview, buckets, force=force)
        shown = buckets if preview.mirror else [row.bucket for row in rows]
        if not options["yes"]:
            if self.is_json or not sys.stdin.isatty():
                raise CommandError("Cannot ask for confirmation. Add --yes.")
            confirm(f"Make {region} the main region?")
        ordered = operator_steps.promote(
            other, buckets=shown, force=force, hold_seconds=options["hold_seconds"], author=AUTHOR
        )
        self._wait(other, ordered[0])

    def _wait(self, other: str, ordered: Decision) -> None:
        shown, deadline = "", clock.monotonic() + COMPARE_SECONDS_MAX + HOLD_SECONDS_MAX
        while clock.monotonic() < deadline:
            now = main_sites.find_decision(other, ordered.bucket)
            status = takeover_plan.describe_status(now, other)
            if now is None or not (now.is_under_way or now.current_main == ordered.main):
                raise CommandError(status)
            if status != shown:
                self.progress(shown := status)
            if not now.is_under_way:
                return
            clock.sleep(0.5)
        raise CommandError("The fail-over makes no progress. Check that the workers are running.")


def _lines(state: takeover_plan.FailoverPlan) -> Iterator[str]:
    rows = (
        (
            _row_label(state, row),
            row.main_site or "none",
            f"{row.missing_changes:,} ({format_bytes(row.missing_bytes)})",
            format_duration(row.seconds_at_risk) if row.seconds_at_risk else "none",
            "-" if state.is_reachable else f"{row.estimated_changes:,}",
            f"{row.unsent_changes:,}",
        )
        for row in state.units
    )
    yield from table(HEAD, rows)
    for row in state.units:
        notes = [
            row.status if row.decision or row.is_mirrored else "",
            row.unfit,
            row.blocker,
            *row.notes,
        ]
        if row.conflicts:
            notes.append(f"Conflicts since the fail-over: {row.conflicts}. See rs3gw conflicts.")
        notes += [" ".join([str(one), *map(repr, one.sample)]) for one in row.differences]
        yield from (f"{_row_label(state, row)}: {note}" for note in notes if note)
    yield "\n".join(filter(None, [*state.conflicts, *state.notes, state.problem, state.loss]))


def _row_label(state: takeover_plan.FailoverPlan, row: takeover_plan.FailoverBucket) -> str:
    if row is not state.mirror:
        return row.bucket
    count = len(state.buckets) - len(state.outside)
    return f"mirror ({count:,} bucket{'' if count == 1 else 's'})"
