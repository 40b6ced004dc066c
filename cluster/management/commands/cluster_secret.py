"""`rs3gw cluster_secret`: replaces the secret that the members of this region sign with."""

import argparse
import json
import sys
from dataclasses import asdict
from typing import Any

from cluster.services import secret_rotation
from cluster.services.secret_rotation import MemberUse, Progress
from rs3gw.common.report import ReportCommand, add_json

AUTHOR = "rs3gw cluster_secret"
COLUMNS = ("NODE", "HAS NEW SECRET", "SIGNS WITH")


class Command(ReportCommand):
    help = "Rotate the cluster secret without downtime, and show the progress."

    def add_arguments(self, parser: argparse.ArgumentParser) -> None:
        actions = parser.add_subparsers(dest="action", required=True)
        actions.add_parser("rotate", help="create a new secret; all members change to it")
        add_json(actions.add_parser("status", help="show which member signs with which secret"))
        actions.add_parser("export", help="print the secrets, encrypted, for a node that was down")
        actions.add_parser("take", help="import the output of `export` on that node")

    def handle(self, *args: Any, **options: Any) -> None:
        action = options["action"]
        if action == "rotate":
            made = secret_rotation.rotate(author=AUTHOR)
            self.stdout.write(f"Created the secret {made.name}. The members are changing to it.")
        elif action == "export":
            self.stdout.write(json.dumps(secret_rotation.export()))
        else:
            progress = secret_rotation.take(sys.stdin.read()) if action == "take" else None
            self._show(progress or secret_rotation.progress(), is_json=options.get("json", False))

    def _show(self, progress: Progress, *, is_json: bool) -> None:
        if is_json:
            self.write_json(asdict(progress))
            return
        if not progress.newest:
            self.stdout.write("All members sign with RS3GW_CLUSTER_SECRET.")
            return
        self.write_table(COLUMNS, map(_cells, progress.members))
        self.stdout.write(f"\nThis node accepts {' and '.join(progress.accepted)}.")
        self.stdout.write(secret_rotation.news() or "The rotation is finished.")


def _cells(use: MemberUse) -> tuple[str, ...]:
    return use.node_id, "yes" if use.has_newest else "no", use.signs_with or "unknown"
