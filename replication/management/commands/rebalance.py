"""`rs3gw rebalance`: moves bodies to the nodes where they belong, or previews that."""

import argparse
from dataclasses import asdict
from typing import Any

from django.core.management.base import CommandError

from replication.log.body_holders import current_plan
from replication.log.core.body_placement import Plan
from replication.models import JobKind
from replication.repair.healing import body_health, healing_jobs
from rs3gw.common.management_command import ReportCommand
from rs3gw.remote import node_parsers, shared_reports


class Command(ReportCommand):
    help = node_parsers.help_of("rebalance")

    def add_arguments(self, parser: argparse.ArgumentParser) -> None:
        node_parsers.add_options(parser, "rebalance", {}, either=("leaving", "weight"))

    def handle(self, *args: Any, **options: Any) -> None:
        is_hypothetical = bool(options["leaving"] or options["weight"])
        if is_hypothetical and not options["dry_run"]:
            raise CommandError("--leaving and --weight are for --dry-run: nothing is changed here.")
        preview = body_health.preview(_plan(options))
        if not options["dry_run"]:
            healing_jobs.start_body_scan(JobKind.AUDIT, "rs3gw rebalance", current_plan())
        self.show(asdict(preview), shared_reports.placement(asdict(preview)))
        if not options["dry_run"]:
            self.progress("\nThe worker will now check the placement of all objects.")


def _plan(options: dict[str, Any]) -> Plan | None:
    if options["leaving"]:
        return body_health.plan_with_weight(options["leaving"], weight=0.0)
    if not options["weight"]:
        return None
    node_id, _, text = str(options["weight"]).partition("=")
    try:
        return body_health.plan_with_weight(node_id, weight=float(text))
    except ValueError:
        raise CommandError("--weight takes NODE=WEIGHT, such as node-1=0.5.") from None
