"""`rs3gw cluster_secret`: replaces the secret that the members of this region sign with."""

import argparse
import json
import sys
from collections.abc import Iterator
from dataclasses import asdict
from typing import Any

from cluster.services import secret_rotation
from cluster.services.secret_rotation import MemberUse, Progress
from rs3gw.common.management_command import ReportCommand, add_json_option, table

AUTHOR = "rs3gw cluster_secret"
COLUMNS = ("NODE", "HAS NEW SECRET", "SIGNS WITH")


class Command(ReportCommand):
    help = "Rotate the cluster secret without downtime, and show the progress."

    def add_arguments(self, parser: argparse.ArgumentParser) -> None:
        actions = parser.add_subparsers(dest="action", required=True)
        actions.add_parser("rotate", help="create a new secret; all members switch to it")
        add_json_option(
            actions.add_parser("status", help="show which member signs with which secret")
        )
        actions.add_parser("export", help="print the secrets, encrypted, for a node that was down")
        actions.add_parser("take", help="import the output of `export` on that node")

    def handle(self, *args: Any, **options: Any) -> None:
        action = options["action"]
        if action == "rotate":
            secret = secret_rotation.rotate(author=AUTHOR)
            self.stdout.write(f"Created the secret {secret.name}. The members are switching to it.")
        elif action == "export":
            self.stdout.write(json.dumps(secret_rotation.export()))
        else:
            progress = (
                secret_rotation.import_secrets(sys.stdin.read()) if action == "take" else None
            )
            progress = progress or secret_rotation.progress()
            self.show(asdict(progress), _lines(progress))


def _lines(progress: Progress) -> Iterator[str]:
    if not progress.newest:
        yield "All members sign with RS3GW_CLUSTER_SECRET."
        return
    yield from table(COLUMNS, map(_cells, progress.members))
    yield f"\nThis node accepts {' and '.join(progress.accepted)}."
    yield secret_rotation.status_text() or "The rotation is finished."


def _cells(use: MemberUse) -> tuple[str, ...]:
    return use.node_id, "yes" if use.has_newest else "no", use.signs_with or "unknown"
