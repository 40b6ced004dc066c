"""`rs3gw outage`: predicts the effects of losing nodes or regions."""

import argparse
from dataclasses import asdict
from typing import Any

from replication.regions.core.outage import Outage, RegionOutage
from replication.regions.insight.outage import simulate
from rs3gw.common.report import ReportCommand, add_json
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
            "--minutes", type=float, default=60.0, help="how long the regions are unreachable"
        )
        add_json(parser)

    def handle(self, *args: Any, **options: Any) -> None:
        found = simulate(
            nodes=options["node"],
            regions=options["region"],
            lasts_seconds=options["minutes"] * 60,
        )
        if options["json"]:
            self.write_json(asdict(found))
            return
        for outage in [found.region] if found.region.nodes else found.weakest:
            self.stdout.write(_sentence(outage))
        for region in found.regions:
            self.stdout.write(_region_sentence(region))


def _sentence(outage: Outage) -> str:
    said = [f"Without {', '.join(outage.nodes)}:"]
    if not outage.has_majority:
        said.append("there is no majority.")
    if outage.refusing:
        said.append(f"{', '.join(outage.refusing)} refuse writes.")
    if outage.degrading:
        said.append(f"{', '.join(outage.degrading)} refuse writes for a while.")
    if outage.unreadable.bodies:
        said.append(f"{outage.unreadable.bodies} objects cannot be read.")
    if outage.single.bodies:
        size = format_bytes(outage.single.size_bytes)
        said.append(f"{outage.single.bodies} objects ({size}) have one copy left.")
    for node_id, count in outage.only_there.items():
        said.append(f"{count} changes are on {node_id} only.")
    return " ".join(said) if len(said) > 1 else f"{said[0]} nothing stops, nothing is missing."


def _region_sentence(region: RegionOutage) -> str:
    missing = f"{format_duration(region.missing_seconds)}, {format_bytes(region.missing_bytes)}"
    catch_up = region.catch_up_seconds
    after = (
        "how long it takes to catch up is not known"
        if catch_up is None
        else f"it catches up in {format_duration(catch_up)}"
    )
    return f"{region.destination} would miss {missing} of writes; {after}."
