"""`rs3gw outage`: predicts the effects of losing nodes or regions."""

import argparse
from dataclasses import asdict
from typing import Any

from replication.regions.outages.simulator import simulate
from rs3gw.common.management_command import ReportCommand
from rs3gw.common.typed_arguments import Number
from rs3gw.common.typed_fields import MINUTES
from rs3gw.remote import node_parsers, shared_reports


class Command(ReportCommand):
    help = node_parsers.help_of("outage")

    def add_arguments(self, parser: argparse.ArgumentParser) -> None:
        node_parsers.add_options(
            parser,
            "outage",
            {"minutes": {"type": Number(MINUTES, is_whole=False), "default": 60.0}},
        )

    def handle(self, *args: Any, **options: Any) -> None:
        result = simulate(
            nodes=options["node"],
            regions=options["region"],
            lasts_seconds=options["minutes"] * 60,
        )
        self.show(asdict(result), shared_reports.outage(asdict(result)))
