"""`rs3gw backup`: creates, checks and restores backups of this node."""

import argparse
import sys
from pathlib import Path
from typing import IO, Any

from django.core.management.base import CommandError

from rs3gw.backup import services
from rs3gw.backup.keys import BackupKey, read_key
from rs3gw.backup.services import Summary
from rs3gw.common.report import ReportCommand, add_json
from rs3gw.common.units import format_bytes


class Command(ReportCommand):
    help = (
        "Write the settings of this node, and its objects if wanted, to one encrypted file; check "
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
        run = {
            "create": self._create,
            "verify": self._verify,
            "restore": self._restore,
            "secrets": self._secrets,
        }
        key = read_key(options["key_file"], options["passphrase_file"])
        run[options["action"]](key, options)

    def _create(self, key: BackupKey, options: dict[str, Any]) -> None:
        wanted = {"has_bodies": options["with_bodies"], "has_moved": not options["without_moved"]}
        if options["file"] == "-":
            services.create(sys.stdout.buffer, key, **wanted)
            return
        target = Path(options["file"])
        made, summary = services.create_file(target, key, **wanted)
        self._say(f"Created {made}", summary, options)

    def _verify(self, key: BackupKey, options: dict[str, Any]) -> None:
        with _open(options["file"]) as file:
            self._say("The backup is intact", services.verify(file, key), options)

    def _restore(self, key: BackupKey, options: dict[str, Any]) -> None:
        with _open(options["file"]) as file:
            summary = services.restore(file, key, is_replacing=options["replace"])
        self._say("The node is restored. Start it", summary, options)

    def _secrets(self, key: BackupKey, options: dict[str, Any]) -> None:
        with _open(options["file"]) as file:
            found = services.secrets_in(file, key)
        made = services.keep_secrets(found, Path(options["output"]))
        if options["json"]:
            self.write_json({"files": made})
            return
        for path in made:
            self.stdout.write(f"RS3GW_{path.name.upper()}_FILE={path}")

    def _say(self, what: str, summary: Summary, options: dict[str, Any]) -> None:
        manifest, totals = summary.manifest, summary.totals
        if options["json"]:
            shown = {name: value for name, value in manifest.items() if name != "tables"}
            self.write_json({**shown, **totals.to_json()})
            return
        self.stdout.write(
            f"{what}: {manifest['node_id']} at {manifest['created_at']}, {totals.rows} rows, "
            f"{totals.bodies} bodies ({format_bytes(totals.body_bytes)})."
        )
        if totals.damaged:
            self.stdout.write(
                f"{totals.damaged} bodies were damaged on the node's disk and are left out; other "
                "nodes may have them."
            )


def _open(name: str) -> IO[bytes]:
    try:
        return sys.stdin.buffer if name == "-" else Path(name).open("rb")
    except OSError as error:
        raise CommandError(f"{name} cannot be read: {error.strerror}") from None
