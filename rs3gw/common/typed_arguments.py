"""Options of management commands as people type them: `7d`, `20 MiB/s`."""

from argparse import ArgumentTypeError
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
