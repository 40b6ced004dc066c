"""Options of management commands as people type them: `7d`, `20 MiB/s`, `--json` anywhere."""

from argparse import SUPPRESS, ArgumentParser, ArgumentTypeError
from collections.abc import Iterable
from dataclasses import dataclass

from rs3gw.common.typed_fields import COUNT, Unit
from rs3gw.common.typed_values import Unreadable


@dataclass(frozen=True, slots=True)
class Number:
    """The `type` of an argument: a number of `unit`."""

    unit: Unit = COUNT
    is_whole: bool = True

    def __call__(self, text: str) -> float:
        try:
            return self.unit.whole_number(text) if self.is_whole else self.unit.number(text)
        except Unreadable as error:
            raise ArgumentTypeError(str(error)) from None


def add_json_to_subcommands(parser: ArgumentParser, steps: Iterable[ArgumentParser]) -> None:
    """Take `--json` before, after or without a subcommand."""
    parser.add_argument("--json", action="store_true", help="print JSON")
    for step in steps:
        step.add_argument("--json", action="store_true", default=SUPPRESS, help="print JSON")
