"""The base of management commands, which print text for people or JSON for programs."""

import argparse
import json
import os
import sys
from collections.abc import Iterable, Iterator, Sequence
from pathlib import Path
from typing import Any

from django.core.management.base import BaseCommand, CommandError, CommandParser

from rs3gw.common import data_location, terminal
from rs3gw.common.errors import Rs3gwError
from rs3gw.common.installation import with_manual_paths
from rs3gw.common.text_files import decode_text

AUTHOR = "command line"
SECRET_BYTES_MAX = 4096


def add_json_option(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--json", action="store_true", help="print JSON")


def read_secret(name: str) -> str:
    """Read a secret from a file, or from stdin for `-`; other users could read an argument."""
    try:
        with sys.stdin.buffer if name == "-" else Path(name).open("rb") as file:
            return decode_text(file.read(SECRET_BYTES_MAX)).strip()
    except (OSError, UnicodeDecodeError) as error:
        raise CommandError(f"{name} cannot be read: {error}") from None


def confirm(question: str) -> None:
    """Ask at the terminal, and end the command unless the answer is yes."""
    if input(f"{question} [y/N] ").strip().lower() not in ("y", "yes"):
        raise CommandError("Nothing was changed.")


def table(head: Sequence[str], rows: Iterable[Sequence[str]]) -> Iterator[str]:
    """Return the lines of a table with aligned columns, which fits a terminal."""
    return terminal.table_for_reader(head, rows)


class NodeCommand(BaseCommand):
    """A command whose help and output fit a terminal."""

    suppressed_base_arguments = {
        *("--version", "--verbosity", "--settings", "--pythonpath"),
        *("--traceback", "--no-color", "--force-color", "--skip-checks"),
    }
    # False if another command or a test calls this one.
    is_from_command_line = False

    def create_parser(self, prog_name: str, subcommand: str, **kwargs: Any) -> CommandParser:
        if prog_name == "manage.py":
            self.suppressed_base_arguments = set()
        elif (typed := subcommand.replace("_", "-")) in sys.orig_argv:
            subcommand = typed
        return super().create_parser(prog_name, subcommand, **kwargs)

    def run_from_argv(self, argv: list[str]) -> None:
        self.is_from_command_line = True
        if terminal.is_terminal():
            # argparse takes the width of its help from there, in the parsers of steps too.
            os.environ["COLUMNS"] = str(terminal.width())
        super().run_from_argv(argv)

    def execute(self, *args: Any, **options: Any) -> Any:
        # Django applies these styles only at a terminal.
        self.stdout.style_func = None if options.get("json") else terminal.wrap
        self.stderr.style_func = lambda text: self.style.ERROR(terminal.wrap(text))
        return super().execute(*args, **options)

    def keep_long_lines(self) -> None:
        """Do not fit the output to a terminal: it is a document, or has paths to copy."""
        self.stdout.style_func = None


class ReportCommand(NodeCommand):
    """A command that prints text or JSON, and expected errors without a traceback."""

    # Only checks of settings: Django's own import every page, a third of a command's start.
    requires_system_checks = ["cluster", "server", "storage"]
    is_json = False
    # True for a command that must write nothing, not even the mark on a copied data directory.
    changes_nothing = False

    def add_arguments(self, parser: CommandParser) -> None:
        """Take only `--json`; a command with more arguments replaces this."""
        add_json_option(parser)

    def execute(self, *args: Any, **options: Any) -> Any:
        self.is_json = options.get("json", False)
        try:
            if not self.changes_nothing:
                # A command may be the first to run on a copied data directory.
                data_location.detect_copy()
            return super().execute(*args, **options)
        except Rs3gwError as error:
            raise CommandError(with_manual_paths(error.message)) from None

    def show(self, value: object, lines: Iterable[str]) -> None:
        """Print the result: with `--json` the value, with dates as strings, or else the lines."""
        if self.is_json:
            lines = [json.dumps(value, indent=2, default=str)]
        for line in lines:
            self.stdout.write(line)

    def progress(self, *lines: str) -> None:
        """Print lines at once, unless the output is JSON."""
        if not self.is_json:
            for line in lines:
                self.stdout.write(line)
            self.stdout.flush()
