"""`rs3gw audit`: shows, checks and exports the audit log."""

import argparse
import json
from typing import Any

from django.core.management.base import CommandError

from rs3gw.audit import services
from rs3gw.audit.api.views import AuditSerializer, FindingSerializer
from rs3gw.audit.models import AuditEntry
from rs3gw.common.management_command import ReportCommand
from rs3gw.common.typed_arguments import Number
from rs3gw.remote import node_parsers, shared_reports


class Command(ReportCommand):
    help = node_parsers.help_of("audit")

    def add_arguments(self, parser: argparse.ArgumentParser) -> None:
        node_parsers.add_steps(parser, "audit", {"limit": {"type": Number()}})

    def handle(self, *args: Any, **options: Any) -> None:
        if options["step"] == "export":
            for row in AuditEntry.objects.order_by("number").iterator():
                self.stdout.write(json.dumps(AuditSerializer(row).data, default=str))
        elif options["step"] == "check":
            self._check()
        else:
            rows = AuditEntry.objects.all()[: max(0, options["limit"])]
            entries = AuditSerializer(rows, many=True).data
            self.show(entries, shared_reports.audit_entries(entries))

    def _check(self) -> None:
        finding = services.verify_chain()
        is_intact = finding.broken_at is None
        lines = [f"All {finding.entries} entries are unchanged."] if is_intact else []
        self.show(FindingSerializer(finding).data, lines)
        if finding.broken_at is not None:
            raise CommandError(shared_reports.broken_audit_log(finding.broken_at))
