"""`rs3gw sync_status`: shows whether each destination is in sync."""

import argparse
from dataclasses import asdict
from typing import Any

from replication.regions.insight import canaries
from rs3gw.common.report import ReportCommand, add_json


class Command(ReportCommand):
    help = (
        "Show whether each destination of this node is in sync, and why not. "
        "The exit status is 1 if one is not."
    )

    def add_arguments(self, parser: argparse.ArgumentParser) -> None:
        add_json(parser)

    def handle(self, *args: Any, **options: Any) -> None:
        links = canaries.links()
        if options["json"]:
            self.write_json([asdict(link) for link in links])
        else:
            for link in links:
                word = "in sync" if link.truth.is_in_sync else "not known to be in sync"
                self.stdout.write(f"{link.destination}: {word}")
                for reason in link.truth.reasons:
                    self.stdout.write(f"  {reason}")
        if not all(link.truth.is_in_sync for link in links):
            raise SystemExit(1)
