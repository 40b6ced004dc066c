"""`rs3gw backup`: creates, checks, opens and restores backups of this node."""

import argparse
import signal
import sys
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import asdict
from pathlib import Path
from typing import IO, Any

from django.core.management.base import CommandError

from rs3gw.backup import serve_backup, services
from rs3gw.backup.backup_encryption import BackupKey, read_key
from rs3gw.backup.services import Summary
from rs3gw.common import node_confirmation
from rs3gw.common.management_command import ReportCommand, add_json_option
from rs3gw.common.units import format_bytes

UNCONFIRMED = (
    f"The node is unconfirmed. {node_confirmation.EFFECT} Running nodes of its region confirm it "
    "once the original is gone. If there are none, and it replaces the original, run "
    "`rs3gw confirm`."
)
STOP_SIGNALS = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)


class Command(ReportCommand):
    help = (
        "Write the settings of this node, and optionally its objects, to one encrypted file; check "
        "such a file; open it to look at it; or restore a node from it."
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
        open_action = actions.add_parser("open", help="serve a backup from a temporary folder")
        open_action.add_argument(
            "--port", type=int, default=0, help="on 127.0.0.1; by default a free one"
        )
        open_action.add_argument("--dir", default="", help="where to make the temporary folder")
        restore = actions.add_parser("restore", help="restore this node from a backup")
        restore.add_argument("--replace", action="store_true", help="replace the data of this node")
        secrets = actions.add_parser("secrets", help="write the secrets of the node to files")
        secrets.add_argument("--output", required=True, metavar="DIR")
        for action in (verify, open_action, restore, secrets):
            action.add_argument("file", help="the backup; - for the standard input")
        for action in (create, verify, open_action, restore, secrets):
            action.add_argument("--key-file", default="")
            action.add_argument("--passphrase-file", default="")
            add_json_option(action)

    def handle(self, *args: Any, **options: Any) -> None:
        key = read_key(options["key_file"], options["passphrase_file"])
        action = options["action"]
        if action == "create":
            self._create(key, options)
            return
        if action == "open":
            with suppress(KeyboardInterrupt):
                self._serve(key, options)
            return
        with _open_input(options["file"]) as file:
            if action == "verify":
                self._show_summary("The backup is intact", services.verify(file, key))
            elif action == "restore":
                summary = services.restore(file, key, is_replacing=options["replace"])
                self._show_summary("The node is restored. Start it", summary)
                self.progress(UNCONFIRMED)
            else:
                secrets = services.read_secrets(file, key)
                paths = services.write_secrets(secrets, Path(options["output"]))
                self.show({"files": paths}, [f"RS3GW_{p.name.upper()}_FILE={p}" for p in paths])

    def _create(self, key: BackupKey, options: dict[str, Any]) -> None:
        wanted = {"has_bodies": options["with_bodies"], "has_moved": not options["without_moved"]}
        if options["file"] == "-":
            services.create(sys.stdout.buffer, key, **wanted)
            return
        path, summary = services.create_file(Path(options["file"]), key, **wanted)
        self._show_summary(f"Created {path}", summary)

    def _serve(self, key: BackupKey, options: dict[str, Any]) -> None:
        for number in STOP_SIGNALS:
            # Under `nohup`, SIGHUP stays ignored.
            if number != signal.SIGHUP or signal.getsignal(number) != signal.SIG_IGN:
                signal.signal(number, _handle_stop_signal)
        self.progress("Restoring the backup into a temporary folder.")
        where = {"port": options["port"], "parent": options["dir"]}
        with serve_backup.serve_backup(options["file"], key, **where) as (backup, server):
            self.show(asdict(backup), _usage_lines(backup))
            self.stdout.flush()
            if server.wait():
                raise CommandError(
                    f"The node has stopped: {serve_backup.child_log_tail(backup.directory)}"
                )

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


def _handle_stop_signal(*_: object) -> None:
    """End the command; further signals must not keep it from removing its folder."""
    for number in STOP_SIGNALS:
        signal.signal(number, signal.SIG_IGN)
    raise KeyboardInterrupt


def _usage_lines(backup: serve_backup.OpenBackup) -> Iterator[str]:
    yield (
        f"The backup of {backup.node_id} from {backup.created_at} is open. "
        f"{node_confirmation.EFFECT}"
    )
    if not backup.has_bodies:
        yield "It has no objects, because it was made without --with-bodies."
    yield ""
    yield f"admin       {backup.admin_url}"
    yield f"user        {backup.admin_user}"
    yield f"password    {backup.admin_password}"
    yield f"S3          {backup.s3_url}  (region {backup.region})"
    yield f"access key  {backup.access_key}"
    yield f"secret key  {backup.secret_key}"
    yield ""
    yield "The logins and access keys in the backup work too."
    yield f"Ctrl-C closes it and removes {backup.directory}."


def _open_input(name: str) -> IO[bytes]:
    try:
        return sys.stdin.buffer if name == "-" else Path(name).open("rb")
    except OSError as error:
        raise CommandError(f"{name} cannot be read: {error.strerror}") from None
