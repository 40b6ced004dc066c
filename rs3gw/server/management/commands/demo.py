"""`rs3gw demo`: two regions on this machine, to try things."""

from pathlib import Path
from typing import Any

from django.core.management import call_command
from django.core.management.base import BaseCommand, CommandParser


class Command(BaseCommand):
    help = "Start a demo on this machine: a region of three nodes, and another one of one node."
    requires_system_checks: list[str] = []

    def add_arguments(self, parser: CommandParser) -> None:
        parser.add_argument("--dir", type=Path, default=Path("rs3gw-demo"), help="data directory")
        parser.add_argument("--base-port", type=int, default=9000, help="first port to use")

    def handle(self, *args: Any, **options: Any) -> None:
        call_command("devcluster", "up", dir=options["dir"], base_port=options["base_port"])
