"""`rs3gw sync_status`: shows whether each destination is in sync."""

from dataclasses import asdict
from typing import Any

from replication.regions.sync_status import sync_report
from rs3gw.common.management_command import ReportCommand


class Command(ReportCommand):
    help = (
        "Show whether each destination of this node is in sync, and why not. "
        "The exit status is 1 if one is not."
    )

    def handle(self, *args: Any, **options: Any) -> None:
        links = sync_report.links()
        lines = []
        for link in links:
            status = "in sync" if link.truth.is_in_sync else "not in sync"
            lines.append(f"{link.destination}: {status}")
            lines += [f"  {reason}" for reason in (*link.truth.reasons, *link.truth.notes)]
        self.show([asdict(link) for link in links], lines)
        if not all(link.truth.is_in_sync for link in links):
            raise SystemExit(1)
