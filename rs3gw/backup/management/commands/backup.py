"""`rs3gw backup`: creates, checks, opens and restores backups of this node."""

import argparse
import os
import signal
import sys
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import asdict
from itertools import islice
from pathlib import Path
from typing import IO, Any

from django.conf import settings
from django.core.management.base import CommandError

from rs3gw.backup import (
    body_inventory,
    chunk_reader,
    region_settings,
    scheduling,
    serve_backup,
    services,
)
from rs3gw.backup.backup_encryption import BackupKey, read_key
from rs3gw.backup.core.backup_names import SUFFIX
from rs3gw.backup.destinations import Destination, FolderDestination
from rs3gw.backup.services import Summary
from rs3gw.backup_status.core.backup_plans import Plan, with_valid_destination
from rs3gw.common import node_confirmation
from rs3gw.common.allowed_addresses import LINK_LOCAL_EXCEPT_METADATA, LOOPBACK
from rs3gw.common.connection_errors import printable
from rs3gw.common.management_command import ReportCommand, add_json_option, read_secret
from rs3gw.common.units import format_bytes
from rs3gw.storage.models import ObjectVersion

UNCONFIRMED = (
    f"The node is unconfirmed. {node_confirmation.EFFECT} Running nodes of its region confirm it "
    "once the original is gone. If there are none, and it replaces the original, run "
    "`rs3gw confirm`."
)
KEYS_SHOWN = 20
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
        create.add_argument(
            "--with-index", action="store_true", help="include the index, without large objects"
        )
        listing = actions.add_parser("list", help="list the backups in a folder or a bucket")
        listing.add_argument("file", metavar="place", help="a folder, or s3://bucket/prefix")
        add_json_option(listing)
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
            action.add_argument("file", help="a file, s3://bucket/key, or - for the standard input")
        for action in (listing, verify, open_action, restore, secrets):
            action.add_argument("--endpoint", default="", metavar="URL", help="for s3://")
            action.add_argument("--signing-region", default=Plan.signing_region)
            action.add_argument("--access-key", default="", help="or AWS_ACCESS_KEY_ID")
            action.add_argument("--secret-key-file", default="", help="or AWS_SECRET_ACCESS_KEY")
        for action in (create, verify, open_action, restore, secrets):
            action.add_argument("--key-file", default="")
            action.add_argument("--passphrase-file", default="")
            add_json_option(action)

    def handle(self, *args: Any, **options: Any) -> None:
        action = options["action"]
        if action == "list":
            self._list(options)
            return
        key = read_key(options["key_file"], options["passphrase_file"])
        if action == "create":
            self._create(key, options)
            return
        if action == "open":
            with suppress(KeyboardInterrupt):
                self._serve(key, options)
            return
        with _open_input(options) as file:
            if action == "verify":
                self._show_summary("The backup is intact", services.verify(file, key))
            elif action == "restore":
                summary = services.restore(file, key, is_replacing=options["replace"])
                self._show_summary("The node is restored. Start it", summary)
                if settings.RS3GW_AWAITS_KEY:
                    self.progress(f"Its data and its secret key are in {settings.RS3GW_DATA_DIR}.")
                if not summary.manifest["has_bodies"]:
                    self.progress(*_unreadable_objects())
                self.progress(*region_settings.changes(), UNCONFIRMED)
            else:
                secrets = services.read_secrets(file, key)
                paths = services.write_secrets(secrets, Path(options["output"]))
                self.show({"files": paths}, [f"RS3GW_{p.name.upper()}_FILE={p}" for p in paths])

    def _list(self, options: dict[str, Any]) -> None:
        place = options["file"].rstrip("/") or "/"
        sizes = sorted(_destination(place, options).sizes().items())
        found = [(f"{place}/{name}", size) for name, size in sizes if name.endswith(SUFFIX)]
        self.show(
            {"backups": [{"file": file, "size_bytes": size} for file, size in found]},
            [f"{printable(file)}  {format_bytes(size)}" for file, size in found]
            or [f"There are no backups in {place}."],
        )

    def _create(self, key: BackupKey, options: dict[str, Any]) -> None:
        wanted = {"has_bodies": options["with_bodies"], "has_moved": not options["without_moved"]}
        wanted["has_index"] = options["with_index"]
        if options["file"].startswith("s3://"):
            raise CommandError("`rs3gw backup schedule` sends backups to an S3 endpoint.")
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
        path = Path(options["file"])
        source = path if options["file"] != "-" and os.path.isfile(path) else _open_input(options)  # noqa: PTH113
        with serve_backup.serve_backup(source, key, **where) as (backup, server):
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
                f"It is incomplete: {totals.damaged} bodies were damaged or missing, and are left "
                "out. Other nodes or earlier backups may have them."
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
    if backup.has_index and not backup.has_bodies:
        yield "It lists all objects, but has the contents of small ones only."
    elif not backup.has_bodies:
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


def _unreadable_objects() -> Iterator[str]:
    entries = body_inventory.entries_without_files()
    if first := [entry.row_id or 0 for entry in islice(entries, KEYS_SHOWN)]:
        yield (
            f"Objects whose files are on no disk of this node: "
            f"{len(first) + sum(1 for _ in entries):,}. They are listed, but cannot be read. Add "
            "the disks that have them, or write or delete them again."
        )
        names = ObjectVersion.objects.filter(pk__in=first).values_list("bucket__name", "key")
        yield from sorted(f"  {bucket}/{printable(key)}" for bucket, key in names)


def _destination(place: str, options: dict[str, Any]) -> Destination:
    if not place.startswith("s3:/"):
        return FolderDestination(place)
    access_key = options["access_key"] or os.environ.get("AWS_ACCESS_KEY_ID", "")
    file = options["secret_key_file"]
    secret_key = read_secret(file) if file else os.environ.get("AWS_SECRET_ACCESS_KEY", "")
    if not (options["endpoint"] and access_key and secret_key):
        raise CommandError("With s3://, give --endpoint, --access-key and --secret-key-file.")
    named = {name: options[name] for name in ("endpoint", "signing_region")}
    plan = with_valid_destination(Plan(destination=place, access_key=access_key, **named))
    # Who runs a command on the machine may also set RS3GW_LOCAL_TARGETS.
    allowed = (LOOPBACK, LINK_LOCAL_EXCEPT_METADATA)
    return scheduling.destination_of(plan, secret_key, also_allowed=allowed)


def _open_input(options: dict[str, Any]) -> IO[bytes]:
    name = options["file"]
    if name.startswith("s3://"):
        place, _, file = name.rpartition("/")
        if not file or place == "s3:/":
            raise CommandError("Name one backup. `rs3gw backup list` shows them.")
        return chunk_reader.as_file(_destination(place, options).read(file))
    try:
        return sys.stdin.buffer if name == "-" else Path(name).open("rb")
    except OSError as error:
        raise CommandError(f"{name} cannot be read: {error.strerror}") from None
