"""`rs3gw outage`: predicts the effects of losing nodes or regions."""

import argparse
from dataclasses import asdict
from typing import Any

from replication.regions.outages.core.outage_effects import Outage, RegionOutage
from replication.regions.outages.simulator import simulate
from rs3gw.common.management_command import ReportCommand, add_json_option
from rs3gw.common.typed_arguments import Number
from rs3gw.common.typed_fields import MINUTES
from rs3gw.common.units import format_bytes, format_duration


class Command(ReportCommand):
    help = "Show what would fail without some nodes or remote regions. Nothing is changed."

    def add_arguments(self, parser: argparse.ArgumentParser) -> None:
        parser.add_argument(
            "--node", action="append", default=[], help="assume that this node is down"
        )
        parser.add_argument(
            "--region", action="append", default=[], help="assume that this region is unreachable"
        )
        parser.add_argument(
            "--minutes",
            type=Number(MINUTES, is_whole=False),
            default=60.0,
            help="how long the regions are unreachable",
        )
        add_json_option(parser)

    def handle(self, *args: Any, **options: Any) -> None:
        result = simulate(
            nodes=options["node"],
            regions=options["region"],
            lasts_seconds=options["minutes"] * 60,
        )
        outages = [result.region] if result.region.nodes else result.weakest
        lines = [
            *map(_describe_node_outage, outages),
            *map(_describe_region_outage, result.regions),
        ]
        self.show(asdict(result), lines)


def _describe_node_outage(outage: Outage) -> str:
    parts = [f"Without {', '.join(outage.nodes)}:"]
    if not outage.has_majority:
        parts.append("there is no majority.")
    if outage.refusing:
        parts.append(f"{', '.join(outage.refusing)} refuse writes.")
    if outage.degrading:
        parts.append(f"{', '.join(outage.degrading)} refuse writes for a while.")
    if outage.unreadable.bodies:
        parts.append(f"{outage.unreadable.bodies} objects cannot be read.")
    if outage.single.bodies:
        size = format_bytes(outage.single.size_bytes)
        parts.append(f"{outage.single.bodies} objects ({size}) have one copy left.")
    for node_id, count in outage.only_there.items():
        parts.append(f"{count} changes are on {node_id} only.")
    return " ".join(parts) if len(parts) > 1 else f"{parts[0]} nothing stops, nothing is missing."


def _describe_region_outage(region: RegionOutage) -> str:
    missing = f"{format_duration(region.missing_seconds)}, {format_bytes(region.missing_bytes)}"
    catch_up = region.catch_up_seconds
    after = (
        "how long it takes to catch up is not known"
        if catch_up is None
        else f"it catches up in {format_duration(catch_up)}"
    )
    return f"{region.destination} would miss {missing} of writes; {after}."
