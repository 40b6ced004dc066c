"""`rs3gw backup`: creates, checks and restores backups of this node."""

import argparse
import sys
from pathlib import Path
from typing import IO, Any

from django.core.management.base import CommandError

from rs3gw.backup import services
from rs3gw.backup.keys import BackupKey, read_key
from rs3gw.backup.services import Summary
from rs3gw.common.management_command import ReportCommand, add_json
from rs3gw.common.units import format_bytes


class Command(ReportCommand):
    help = (
        "Write the settings of this node, and optionally its objects, to one encrypted file; check "
        "such a file; or restore a node from it."
    )
    requires_system_checks: list[str] = []

    def add_arguments(self, parser: argparse.ArgumentParser) -> None:
        actions = parser.add_subparsers(dest="action", required=True)
        create = actions.add_parser("create", help="create a backup; the node may be running")
        create.add_argument("file", help="a new file, a directory, or - for the standard output")
        create.add_argument("--with-bodies", action="store_true", help="include objects")
        create.add_argument(
            "--without-moved", action="store_true", help="leave out objects in storage classes"
        )
        verify = actions.add_parser("verify", help="check a whole backup")
        restore = actions.add_parser("restore", help="restore this node from a backup")
        restore.add_argument("--replace", action="store_true", help="replace the data of this node")
        secrets = actions.add_parser("secrets", help="write the secrets of the node to files")
        secrets.add_argument("--output", required=True, metavar="DIR")
        for action in (verify, restore, secrets):
            action.add_argument("file", help="the backup; - for the standard input")
        for action in (create, verify, restore, secrets):
            action.add_argument("--key-file", default="")
            action.add_argument("--passphrase-file", default="")
            add_json(action)

    def handle(self, *args: Any, **options: Any) -> None:
        key = read_key(options["key_file"], options["passphrase_file"])
        action = options["action"]
        if action == "create":
            self._create(key, options)
            return
        with _open(options["file"]) as file:
            if action == "verify":
                self._show_summary("The backup is intact", services.verify(file, key))
            elif action == "restore":
                summary = services.restore(file, key, is_replacing=options["replace"])
                self._show_summary("The node is restored. Start it", summary)
            else:
                secrets = services.secrets_in(file, key)
                paths = services.write_secrets(secrets, Path(options["output"]))
                self.show({"files": paths}, [f"RS3GW_{p.name.upper()}_FILE={p}" for p in paths])

    def _create(self, key: BackupKey, options: dict[str, Any]) -> None:
        wanted = {"has_bodies": options["with_bodies"], "has_moved": not options["without_moved"]}
        if options["file"] == "-":
            services.create(sys.stdout.buffer, key, **wanted)
            return
        path, summary = services.create_file(Path(options["file"]), key, **wanted)
        self._show_summary(f"Created {path}", summary)

    def _show_summary(self, headline: str, summary: Summary) -> None:
        manifest, totals = summary.manifest, summary.totals
        lines = [
            f"{headline}: {manifest['node_id']} at {manifest['created_at']}, {totals.rows} rows, "
            f"{totals.bodies} bodies ({format_bytes(totals.body_bytes)})."
        ]
        if totals.damaged:
            lines.append(
                f"{totals.damaged} bodies were damaged on the node's disk and are left out; other "
                "nodes may have them."
            )
        shown = {name: value for name, value in manifest.items() if name != "tables"}
        self.show({**shown, **totals.to_json()}, lines)


def _open(name: str) -> IO[bytes]:
    try:
        return sys.stdin.buffer if name == "-" else Path(name).open("rb")
    except OSError as error:
        raise CommandError(f"{name} cannot be read: {error.strerror}") from None
