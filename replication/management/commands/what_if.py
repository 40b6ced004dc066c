"""`rs3gw what_if`: previews a rule without saving it."""

import argparse
from dataclasses import asdict
from typing import Any

from django.core.management.base import CommandError

from replication.core.filters import ReplicationFilter
from replication.core.rules import Rule
from replication.log.errors import ControlError
from replication.models import ReplicationRegion
from replication.regions.rules.rule_preview import preview
from rs3gw.common.json_text import read_json
from rs3gw.common.management_command import ReportCommand, add_json_option
from rs3gw.common.typed_arguments import Number
from rs3gw.common.typed_fields import RATE, parse_nested_numbers
from rs3gw.remote import shared_reports


class Command(ReportCommand):
    help = "Count what a rule from a bucket to a region would send. Nothing is saved or sent."

    def add_arguments(self, parser: argparse.ArgumentParser) -> None:
        parser.add_argument("bucket")
        parser.add_argument("region")
        parser.add_argument("--filter", default="{}", help='such as {"prefix": "logs/"}')
        parser.add_argument("--limit", type=Number(RATE), default=0, help="such as 10MB/s")
        add_json_option(parser)

    def handle(self, *args: Any, **options: Any) -> None:
        if not ReplicationRegion.objects.filter(name=options["region"]).exists():
            names = ", ".join(ReplicationRegion.objects.values_list("name", flat=True))
            raise CommandError(
                f"There is no region {options['region']}. Known regions: {names or '-'}"
            )
        try:
            rule = Rule(
                name="",
                bucket=options["bucket"],
                region=options["region"],
                filter=ReplicationFilter.from_json(
                    parse_nested_numbers("filter", read_json(options["filter"]))
                ),
                bandwidth_bytes_per_second=options["limit"],
            )
            result = preview(rule)
        except ControlError as error:
            raise CommandError(error.message) from None
        except ValueError as error:
            raise CommandError(f"--filter is not a filter: {error}") from None
        self.show(asdict(result), shared_reports.rule_preview(asdict(result)))
