"""`rs3gw cluster-secret export` and `take`: carry the secrets to a node that was down."""

import argparse
import json
import sys
from dataclasses import asdict
from typing import Any

from cluster.services import secret_rotation
from rs3gw.command_line import node_formats
from rs3gw.common.management_command import ReportCommand


class Command(ReportCommand):
    help = "Carry the cluster secrets to a node that was down during a rotation."

    def add_arguments(self, parser: argparse.ArgumentParser) -> None:
        actions = parser.add_subparsers(dest="action", required=True)
        actions.add_parser("export", help="print the secrets, encrypted, for a node that was down")
        actions.add_parser("take", help="import the output of `export` on that node")

    def handle(self, *args: Any, **options: Any) -> None:
        if options["action"] == "export":
            self.stdout.write(json.dumps(secret_rotation.export()))
            return
        progress = secret_rotation.import_secrets(sys.stdin.read()) or secret_rotation.progress()
        self.progress(*node_formats.secret_rotation(asdict(progress)))
