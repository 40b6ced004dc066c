"""Practise a fail-over, and show the reports."""

import argparse
import math
from dataclasses import asdict
from typing import Any

from django.core.management.base import CommandError

from replication.regions.failover import drills, report_exchange
from replication.regions.failover.drills import Drill
from rs3gw.common import clock, terminal, typed_values
from rs3gw.common.management_command import AUTHOR, ReportCommand, table
from rs3gw.common.typed_arguments import Number
from rs3gw.common.typed_fields import SECONDS
from rs3gw.remote import node_parsers, shared_reports, terminal_views

MEASURES = {
    "rpo_seconds": "RPO, seconds",
    "missing_objects": "objects missing at the fail-over",
    "rto_seconds": "RTO, seconds",
    "return_seconds": "seconds without writes on the way back",
    "written_objects": "objects written",
    "lost_objects": "objects lost in the end",
    "keys_different": "keys different",
}


class Command(ReportCommand):
    help = node_parsers.help_of("drill")

    def add_arguments(self, parser: argparse.ArgumentParser) -> None:
        target = {"type": Number(SECONDS), "default": 0}
        node_parsers.add_options(parser, "drill", {"rpo_seconds": target, "rto_seconds": target})
        parser.add_argument("value", nargs="?", help="The argument of show or schedule.")

    def handle(self, *args: Any, **options: Any) -> None:
        action, value, other = options["step"], options["value"], options["other_region"]
        targets = {name: options[name] for name in ("rpo_seconds", "rto_seconds")}
        if bool(value) != (action in ("show", "schedule")):
            raise CommandError(
                "show needs a name, and schedule needs an interval; the other actions take no "
                "value."
            )
        if action == "schedule":
            self._schedule(report_exchange.require_partner(other), value, targets)
        elif any(targets.values()):
            raise CommandError("Targets are set with: rs3gw drill schedule INTERVAL")
        elif action == "list":
            self._list(drills.history(other))
        elif action == "show":
            self._report(value)
        elif action == "stop":
            self._report(drills.stop(report_exchange.require_partner(other), author=AUTHOR).name)
        else:
            name = drills.start(report_exchange.require_partner(other), author=AUTHOR).name
            if self._report(name, waits=True).state != drills.PASSED:
                raise CommandError("The drill did not pass.")

    def _schedule(self, other: str, interval: str, targets: dict[str, int]) -> None:
        try:
            seconds = math.ceil(SECONDS.number(interval))
        except typed_values.Unreadable as error:
            raise CommandError(str(error)) from None
        schedule = drills.DrillSchedule(interval_seconds=seconds, **targets)
        drills.save_schedule(other, schedule, author=AUTHOR)
        self.show(asdict(schedule), [f"Saved the schedule of drills with {other}."])

    def _list(self, history: list[Drill]) -> None:
        names = ("name", "other_region", "state", "rpo_seconds", "rto_seconds", "problem")
        rows = ([f"{d.started_at:%Y-%m-%d %H:%M}", *(_cell(d, n) for n in names)] for d in history)
        found = [asdict(drill) for drill in history]
        self.show(
            found, terminal_views.or_piped("drill list", found, table(("started", *names), rows))
        )

    def _report(self, name: str, *, waits: bool = False) -> Drill:
        shown = 0
        while drill := drills.find(name):
            self.progress(*drill.steps[shown:])
            shown = len(drill.steps)
            if drill.state != drills.RUNNING or not waits:
                break
            if drill.age_seconds > (2 * drills.SECONDS_MAX if drill.steps else 120):
                raise CommandError(
                    "The drill makes no progress. Check that this node's worker is running."
                )
            clock.sleep(0.5)
        if drill is None:
            raise CommandError("There is no such drill. See: rs3gw drill list")
        head = (f"Drill with {drill.other_region}", f"{drill.state} {drill.problem}")
        rows = ((text, _cell(drill, measure)) for measure, text in MEASURES.items())
        report = asdict(drill)
        self.show(
            report, shared_reports.drill(report) if terminal.is_terminal() else table(head, rows)
        )
        return drill


def _cell(drill: Drill, name: str) -> str:
    value = getattr(drill, name)
    return "-" if value is None else str(value)
