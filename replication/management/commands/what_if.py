"""`rs3gw what_if`: previews a rule without saving it."""

import argparse
from collections.abc import Iterator
from dataclasses import asdict
from typing import Any

from django.core.management.base import CommandError

from replication.core.filters import ReplicationFilter
from replication.core.rules import Rule
from replication.log.errors import ControlError
from replication.models import ReplicationRegion
from replication.regions.rules.rule_preview import Preview, preview
from rs3gw.common.json_text import read_json
from rs3gw.common.management_command import ReportCommand, add_json_option
from rs3gw.common.typed_arguments import Number
from rs3gw.common.typed_fields import RATE, parse_nested_numbers
from rs3gw.common.units import format_bytes, format_duration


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
        self.show(asdict(result), _lines(result))


def _lines(result: Preview) -> Iterator[str]:
    part = "" if result.is_complete else " among those checked before the time limit"
    yield (
        f"{result.objects} objects ({format_bytes(result.size_bytes)}) match{part}, "
        f"{result.left_out} do not; {format_bytes(result.wire_bytes)} would cross the link."
    )
    if result.seconds_left is not None:
        yield f"That takes about {format_duration(result.seconds_left)}."
    for sample in [*result.matched, *result.unmatched]:
        yield f"  {sample.key}: {sample.reason}"
    yield from result.warnings
