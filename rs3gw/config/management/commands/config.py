"""`rs3gw config`: exports, plans and applies the region's configuration file."""

import argparse
import sys
from pathlib import Path
from typing import Any

from django.core.management.base import CommandError

from rs3gw.common import identity
from rs3gw.common.environment import env
from rs3gw.common.management_command import ReportCommand, confirm
from rs3gw.common.text_files import UnreadableFile, read_text
from rs3gw.config import services
from rs3gw.config.api import PlanSerializer
from rs3gw.config.core import plan_text
from rs3gw.config.core.plan import Plan
from rs3gw.config.yaml_text import write_yaml
from rs3gw.remote import node_parsers

AUTHOR = "rs3gw config"
CHANGES_STATUS = 2


class Command(ReportCommand):
    help = node_parsers.help_of("config")
    _are_options_valid = False

    def add_arguments(self, parser: argparse.ArgumentParser) -> None:
        node_parsers.add_steps(parser, "config", {})

    def run_from_argv(self, argv: list[str]) -> None:
        """Exit with status 1 on wrong options, because 2 means that there are changes."""
        try:
            super().run_from_argv(argv)
        except SystemExit as stop:
            if self._are_options_valid or not stop.code:
                raise
            raise SystemExit(1) from None

    def handle(self, *args: Any, **options: Any) -> None:
        self._are_options_valid = True
        identity.load()
        if options["step"] == "export":
            self._export(options["output"])
            return
        plan = services.plan_file(_read_input(options["file"]), is_pruning=options["prune"])
        if options["step"] == "apply":
            self._apply(plan, options)
            return
        self._show_plan(plan)
        if plan.changes:
            raise SystemExit(CHANGES_STATUS)

    def _export(self, output: str | None) -> None:
        document = services.export()
        if not output:
            self.keep_long_lines()
            self.show(document, [write_yaml(document)])
            return
        try:
            Path(output).write_text(write_yaml(document), encoding="utf-8")
        except OSError as error:
            raise CommandError(f"{Path(output)} cannot be written: {error}") from None

    def _apply(self, plan: Plan, options: dict[str, Any]) -> None:
        must_ask = bool(plan.changes) and not options["yes"]
        if must_ask and (self.is_json or options["file"] == "-" or not sys.stdin.isatty()):
            raise CommandError("Cannot ask for confirmation. Check `config plan`, then add --yes.")
        self._show_plan(plan)
        if must_ask:
            confirm("Make these changes?")
        services.apply(
            plan,
            secret_of=env.raw_value,
            author=AUTHOR,
            report=lambda change: self.progress(f"done: {change.action} {change}"),
        )

    def _show_plan(self, plan: Plan) -> None:
        self.show(PlanSerializer(plan).data, plan_text.format_plan(plan))


def _read_input(name: str) -> str:
    try:
        with sys.stdin.buffer if name == "-" else Path(name).open("rb") as file:
            return read_text(file)
    except (OSError, UnreadableFile) as error:
        raise CommandError(f"{name} cannot be read: {error}") from None
