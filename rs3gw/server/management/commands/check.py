"""`manage.py check`: Django's checks and, when asked, what an upgrade would do."""

from typing import Any

from django.core.management.base import CommandParser
from django.core.management.commands.check import Command as DjangosCheck

from replication.regions.core.region_checks import Check, Verdict, worst
from rs3gw.common.report import ReportCommand, add_json
from rs3gw.server import upgrade


class Command(ReportCommand, DjangosCheck):
    help = (
        "Check the settings. With --upgrade, also show how this release would migrate the node's "
        "data, and exit with status 1 if the node should not be upgraded now. Nothing is changed."
    )

    def add_arguments(self, parser: CommandParser) -> None:
        super().add_arguments(parser)
        parser.add_argument("--upgrade", action="store_true", help="what an upgrade would do")
        add_json(parser)

    def handle(self, *app_labels: Any, **options: Any) -> None:
        if not options["upgrade"]:
            super().handle(*app_labels, **options)
            return
        checks = upgrade.checks()
        is_safe = worst(check.verdict for check in checks) is not Verdict.FAILED
        if options["json"]:
            self.write_json({"is_safe": is_safe, "checks": [check.to_json() for check in checks]})
        else:
            for check in checks:
                self._print(check)
            word = "can be upgraded now" if is_safe else "should not be upgraded now"
            self.stdout.write(f"\nThis node {word}. Nothing was changed.")
        if not is_safe:
            raise SystemExit(1)

    def _print(self, check: Check) -> None:
        self.stdout.write(f"{check.verdict:8} {check.title}: {check.found}")
        for more in filter(None, (check.meaning, check.advice)):
            self.stdout.write(f"{'':8} {more}")
