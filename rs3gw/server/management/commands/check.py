"""`manage.py check`: Django's checks and, when asked, what an upgrade would do."""

from typing import Any

from django.conf import settings
from django.core.management.base import CommandParser
from django.core.management.commands.check import Command as DjangosCheck

from replication.regions.core.region_checks import Verdict, worst_verdict
from rs3gw.common.management_command import ReportCommand, add_json_option
from rs3gw.remote.shared_reports import region_checks
from rs3gw.server import upgrade
from rs3gw.server.tls import Certificate


class Command(ReportCommand, DjangosCheck):
    help = (
        "Check the settings. With --upgrade, also show how this release would migrate the node's "
        "data, and exit with status 1 if the node should not be upgraded now. Nothing is changed."
    )

    def add_arguments(self, parser: CommandParser) -> None:
        DjangosCheck.add_arguments(self, parser)
        parser.add_argument("--upgrade", action="store_true", help="what an upgrade would do")
        add_json_option(parser)

    def handle(self, *app_labels: Any, **options: Any) -> None:
        if not options["upgrade"]:
            super().handle(*app_labels, **options)
            if settings.RS3GW_TLS_CERT:
                Certificate(settings.RS3GW_TLS_CERT, settings.RS3GW_TLS_KEY)
            return
        checks = [check.to_json() for check in upgrade.checks()]
        is_safe = worst_verdict(check["verdict"] for check in checks) is not Verdict.FAILED
        advice = "can be upgraded now" if is_safe else "should not be upgraded now"
        lines = [*region_checks(checks), f"\nThis node {advice}. Nothing was changed."]
        self.show({"is_safe": is_safe, "checks": checks}, lines)
        if not is_safe:
            raise SystemExit(1)
