"""`rs3gw region_test`: tests the connection to a region."""

import argparse
from typing import Any

from django.core.management.base import CommandError

from replication.models import ReplicationRegion
from replication.regions.connections.connecting import overall_verdict, run_region_test
from replication.regions.core.region_checks import Verdict
from rs3gw.common.management_command import AUTHOR, ReportCommand, add_json_option
from rs3gw.remote import shared_reports


class Command(ReportCommand):
    help = (
        "Test the connection to a region with small objects, and delete them afterwards. The "
        "exit status is 1 if something that replication needs does not work."
    )

    def add_arguments(self, parser: argparse.ArgumentParser) -> None:
        parser.add_argument("name", help="the region's name")
        add_json_option(parser)

    def handle(self, *args: Any, **options: Any) -> None:
        region = ReplicationRegion.objects.filter(name=options["name"]).first()
        if region is None:
            known = ", ".join(ReplicationRegion.objects.values_list("name", flat=True)) or "none"
            raise CommandError(f"There is no region {options['name']}. Known here: {known}.")
        test = run_region_test(region, author=AUTHOR)
        verdict = overall_verdict(test)
        result = {"region": region.name, "verdict": verdict.value, "checks": test.checks}
        self.show(result, shared_reports.region_checks(test.checks))
        if verdict is Verdict.FAILED:
            raise SystemExit(1)
