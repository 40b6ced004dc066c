"""`rs3gw audit`: shows, checks and exports the audit log."""

import argparse
import json
from typing import Any

from django.core.management.base import CommandError

from rs3gw.audit import services
from rs3gw.audit.api.views import AuditSerializer, FindingSerializer
from rs3gw.audit.models import AuditEntry
from rs3gw.common.management_command import ReportCommand, add_json_option, table
from rs3gw.common.typed_arguments import Number

COLUMNS = ("NUMBER", "WHEN", "WHO", "OUTCOME", "ACTION")


class Command(ReportCommand):
    help = "Show who changed what, check the log for changed or missing entries, or export it."

    def add_arguments(self, parser: argparse.ArgumentParser) -> None:
        actions = parser.add_subparsers(dest="action", required=True)
        newest = actions.add_parser("list", help="the newest entries")
        newest.add_argument("--limit", type=Number(), default=50, help="maximum number to list")
        add_json_option(newest)
        add_json_option(
            actions.add_parser("check", help="exit code 1 if entries were changed or are missing")
        )
        actions.add_parser("export", help="all entries, oldest first, one JSON object per line")

    def handle(self, *args: Any, **options: Any) -> None:
        if options["action"] == "export":
            for row in AuditEntry.objects.order_by("number").iterator():
                self.stdout.write(json.dumps(AuditSerializer(row).data, default=str))
        elif options["action"] == "check":
            self._check()
        else:
            rows = AuditEntry.objects.all()[: max(0, options["limit"])]
            self.show(AuditSerializer(rows, many=True).data, table(COLUMNS, map(_table_row, rows)))

    def _check(self) -> None:
        finding = services.verify_chain()
        is_intact = finding.broken_at is None
        lines = [f"All {finding.entries} entries are unchanged."] if is_intact else []
        self.show(FindingSerializer(finding).data, lines)
        if not is_intact:
            raise CommandError(
                f"Entry {finding.broken_at} was changed, removed or added outside "
                "of this node. Compare the log with an export or a backup."
            )


def _table_row(row: AuditEntry) -> tuple[str, ...]:
    when = f"{row.at:%Y-%m-%d %H:%M:%S}"
    return (str(row.number), when, row.who or "-", row.outcome, row.action)
