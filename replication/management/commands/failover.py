"""Make this region the main region, or show what that would lose."""

import argparse
import sys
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
from rs3gw.common.management_command import AUTHOR, ReportCommand, confirm
from rs3gw.common.typed_arguments import Number
from rs3gw.common.typed_fields import SECONDS
from rs3gw.remote import node_parsers, shared_reports

READINGS: node_parsers.Readings = {
    "buckets": {"type": lambda text: text.split(","), "default": []},
    "hold_seconds": {"type": Number(SECONDS), "default": HOLD_SECONDS},
}


class Command(ReportCommand):
    help = node_parsers.help_of("failover")

    def add_arguments(self, parser: argparse.ArgumentParser) -> None:
        node_parsers.add_options(parser, "failover", READINGS)
        parser.add_argument("region", nargs="?", help="For promote: this node's region.")

    def handle(self, *args: Any, **options: Any) -> None:
        other, action = report_exchange.require_partner(options["other_region"]), options["step"]
        if action == "promote":
            self._promote(other, options)
        elif options["region"] or options["force"] or (action and options["buckets"]):
            raise CommandError("Only promote takes a region, --buckets and --force.")
        elif action:
            operator_steps.STEPS[action](other, author=AUTHOR)
        current = takeover_plan.build_plan(other, options["buckets"], asks=not action)
        self.show(
            asdict(current), [] if action == "promote" else shared_reports.failover(asdict(current))
        )

    def _promote(self, other: str, options: dict[str, Any]) -> None:
        region, buckets, force = options["region"], options["buckets"], options["force"]
        if not region:
            raise CommandError("Name the new main region: rs3gw failover promote REGION")
        operator_steps.require_local_region(region)
        preview = takeover_plan.build_plan(other, buckets)
        self.progress(*shared_reports.failover(asdict(preview)))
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
