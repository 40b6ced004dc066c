"""Output of management commands, as tables or JSON."""

import argparse
import json
import sys
from collections.abc import Iterable, Sequence
from pathlib import Path
from typing import Any

from django.core.management.base import BaseCommand, CommandError

from rs3gw.common.errors import Rs3gwError
from rs3gw.common.text_files import text_of

AUTHOR = "command line"
SECRET_BYTES_MAX = 4096


def add_json(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--json", action="store_true", help="print JSON")


def secret_in(name: str) -> str:
    """Read a secret from a file, or from stdin for `-`; other users could read an argument."""
    try:
        with sys.stdin.buffer if name == "-" else Path(name).open("rb") as file:
            return text_of(file.read(SECRET_BYTES_MAX)).strip()
    except (OSError, UnicodeDecodeError) as error:
        raise CommandError(f"{name} cannot be read: {error}") from None


class ReportCommand(BaseCommand):
    """A command that prints tables or JSON, and expected errors without a traceback."""

    # Only checks of settings: Django's own import every page, a third of a command's start.
    requires_system_checks = ["cluster", "server", "storage"]

    def execute(self, *args: Any, **options: Any) -> Any:
        try:
            return super().execute(*args, **options)
        except Rs3gwError as error:
            raise CommandError(error.message) from None

    def write_json(self, value: object) -> None:
        """Print a value as JSON; dates and other such values become strings."""
        self.stdout.write(json.dumps(value, indent=2, default=str))

    def write_table(self, head: Sequence[str], lines: Iterable[Sequence[str]]) -> None:
        """Print a table with aligned columns."""
        rows = [head, *lines]
        widths = [max(len(cell) for cell in column) for column in zip(*rows, strict=True)]
        for row in rows:
            cells = (cell.ljust(width) for cell, width in zip(row, widths, strict=True))
            self.stdout.write("  ".join(cells).rstrip())
