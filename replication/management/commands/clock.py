"""Show whether this node has stored times in the future, and correct them."""

import argparse
from typing import Any

from replication.clocks import clock_readings, clock_recovery
from rs3gw.common import clock
from rs3gw.common.management_command import ReportCommand, add_json_option
from rs3gw.common.units import format_duration


class Command(ReportCommand):
    help = (
        "Show whether this node has stored times that lie in the future; the exit status is then "
        "1. With --confirm, move them to the present."
    )

    def add_arguments(self, parser: argparse.ArgumentParser) -> None:
        parser.add_argument(
            "--confirm",
            action="store_true",
            help="the clock is right now, and was ahead before; this cannot be undone",
        )
        add_json_option(parser)

    def handle(self, *args: Any, **options: Any) -> None:
        moved = clock_recovery.confirm_clock() if options["confirm"] else 0
        now, ahead_seconds = clock.utcnow(), clock_readings.ahead_ms() / 1000
        lines = [f"This node's clock shows {now:%Y-%m-%d %H:%M:%S} UTC."]
        if moved:
            lines.append(f"Changes with a corrected time: {moved:,}.")
        if ahead_seconds:
            lines.append(
                f"Stored times are up to {format_duration(ahead_seconds)} later. If the clock is "
                "right, run `rs3gw clock --confirm`. Otherwise set the clock."
            )
        else:
            lines.append("No stored time lies in the future.")
        self.show({"now": now, "ahead_seconds": ahead_seconds, "corrected": moved}, lines)
        if ahead_seconds:
            raise SystemExit(1)
