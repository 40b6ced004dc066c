"""`rs3gw cluster_ca`: issues the certificates of a region's nodes."""

import argparse
from pathlib import Path
from typing import Any

from cryptography import x509
from django.conf import settings
from django.core.management.base import CommandError

from cluster import certificate_authority
from cluster.core import certificate_names
from cluster.core.config import NODE_ID
from rs3gw.common import clock, path_checks, typed_fields
from rs3gw.common.management_command import ReportCommand, add_json_option, table
from rs3gw.common.typed_arguments import Number

DAYS = 365
DAYS_MAX = 3650


class Command(ReportCommand):
    help = "Issue certificates for the nodes of a region."
    requires_system_checks: list[str] = []

    def add_arguments(self, parser: argparse.ArgumentParser) -> None:
        actions = parser.add_subparsers(dest="action", required=True)
        for name, help_text in (
            ("init", "create the certificate authority"),
            ("issue", "create or renew the certificate of a node"),
            ("rotate", "replace the authority; nodes trust the old one too until it is retired"),
            ("retire", "stop trusting the previous authority"),
            ("show", "show when the authority expires"),
        ):
            action = actions.add_parser(name, help=help_text)
            action.add_argument(
                "--dir",
                type=Path,
                default=settings.RS3GW_DATA_DIR / "authority",
                help="directory of the authority; keep it off the nodes",
            )
            if name == "issue":
                _add_issue(action)
            if name == "show":
                add_json_option(action)

    def handle(self, *args: Any, **options: Any) -> None:
        try:
            getattr(self, f"_{options['action']}")(options["dir"].resolve(), options)
        except OSError as error:
            raise CommandError(str(error)) from None

    def _init(self, directory: Path, options: dict[str, Any]) -> None:
        if path_checks.may_exist(directory / certificate_authority.FILE_NAME):
            raise CommandError(
                f"{directory} already contains a certificate authority. `rotate` replaces it."
            )
        certificate_authority.create(clock.utcnow()).save(directory)
        self.stdout.write(
            f"The authority is in {directory / certificate_authority.FILE_NAME}. Anyone who has "
            "this file can join the cluster. Keep it safe, and do not copy it to any node.\nNow "
            "create a certificate for each node: "
            f"rs3gw {'cluster-ca' if self.stdout.isatty() else 'cluster_ca'} issue NODE"
        )

    def _issue(self, directory: Path, options: dict[str, Any]) -> None:
        node_id, days = options["node_id"], options["days"]
        if not NODE_ID.fullmatch(node_id) or not 1 <= days <= DAYS_MAX:
            raise CommandError(f"Enter the name of a node, and 1 to {DAYS_MAX} days.")
        uri = certificate_names.node_uri(options["region"], node_id)
        issued = certificate_authority.load(directory).issue(
            [uri], options["host"], days=days, now=clock.utcnow()
        )
        target = (options["out"] or directory / node_id).resolve()
        issued.write(target)
        self.stdout.write(
            f"{uri} until {issued.expires_at:%Y-%m-%d}: {target}\n"
            f"Copy the files to RS3GW_CLUSTER_TLS_DIR of {node_id}. It reads them within seconds, "
            "without a restart."
        )

    def _rotate(self, directory: Path, options: dict[str, Any]) -> None:
        certificate_authority.load(directory).rotated(clock.utcnow()).save(directory)
        self.stdout.write(
            "The new authority is ready. Issue a new certificate for each node and copy it to "
            "that node, in any order. When all nodes have their new certificate, run: rs3gw "
            "cluster_ca retire"
        )

    def _retire(self, directory: Path, options: dict[str, Any]) -> None:
        certificate_authority.load(directory).without_former().save(directory)
        self.stdout.write(
            f"Copy {directory / certificate_authority.TRUST_NAME} to each node. A node that has "
            "this file no longer trusts the old authority."
        )

    def _show(self, directory: Path, options: dict[str, Any]) -> None:
        current = certificate_authority.load(directory)
        rows = [_row("authority", current.certificate)]
        if current.former is not None:
            rows.append(_row("former authority", current.former))
        self.show(rows, table(("WHAT", "NAME", "ENDS"), [tuple(row.values()) for row in rows]))


def _add_issue(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("node_id", metavar="NODE", help="its RS3GW_CLUSTER_NODE_ID")
    parser.add_argument("--region", default=settings.RS3GW_REGION, help="its RS3GW_REGION")
    parser.add_argument(
        "--host",
        action="append",
        default=[],
        help="host name or IP address at which other regions reach the node; can be repeated",
    )
    parser.add_argument(
        "--days",
        type=Number(typed_fields.DAYS),
        default=DAYS,
        help=f"validity in days; default {DAYS}",
    )
    parser.add_argument("--out", type=Path, help="directory for the node's files; default DIR/NODE")


def _row(what: str, certificate: x509.Certificate) -> dict[str, str]:
    ends = f"{certificate.not_valid_after_utc:%Y-%m-%d}"
    return {"what": what, "name": certificate.subject.rfc4514_string(), "ends": ends}
