"""`rs3gw demo`: two regions with sample data on this machine, to try things."""

from pathlib import Path
from typing import Any

from django.core.management import call_command
from django.core.management.base import CommandParser

from rs3gw.common.management_command import NodeCommand
from rs3gw.server.devcluster.demo_node import DIRECTORY


class Command(NodeCommand):
    help = (
        "Start a demo on this machine: a region of three nodes and another one of one node, with "
        "sample buckets that are replicated between them."
    )
    requires_system_checks: list[str] = []

    def add_arguments(self, parser: CommandParser) -> None:
        parser.add_argument("--dir", type=Path, default=Path(DIRECTORY), help="data directory")
        parser.add_argument("--base-port", type=int, default=9000, help="first port to use")
        parser.add_argument(
            "--no-writes", action="store_true", help="do not keep writing to the sample buckets"
        )

    def handle(self, *args: Any, **options: Any) -> None:
        passed_on = {name: options[name] for name in ("dir", "base_port", "no_writes")}
        call_command("devcluster", "up", samples=True, **passed_on)
