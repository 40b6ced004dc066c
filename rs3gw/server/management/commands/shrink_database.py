"""`rs3gw shrink-database`: gives the unused pages of SQLite's file back to the disk."""

from pathlib import Path
from typing import Any

from django.core.management.base import CommandError
from django.db import connection

from rs3gw.common import identity, units
from rs3gw.common.management_command import ReportCommand
from rs3gw.common.sqlite.shrinking import shrink


class Command(ReportCommand):
    help = "Give the unused space in a stopped node's SQLite file back to the disk."

    def handle(self, *args: Any, **options: Any) -> None:
        if connection.vendor != "sqlite":
            raise CommandError("This node uses PostgreSQL. Stop it, and run VACUUM FULL there.")
        identity.load()
        connection.close()
        before, after = shrink(Path(connection.settings_dict["NAME"]))
        self.show(
            {"before_bytes": before, "after_bytes": after},
            [f"Shrunk from {units.format_bytes(before)} to {units.format_bytes(after)}."],
        )
