"""Corrects the times inside the value of a register. The name of a field says that it is one."""

from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass
from typing import Any

from replication.clocks.core.time_mapping import TimeMapping
from replication.regions.core.shares import USED_CODE_SCOPE
from rs3gw.common import hlc

# These lie ahead on purpose; each with the milliseconds of its unit.
DEADLINES = {
    "ends_at_ms": 1,
    "expires_ms": 1,
    "lifted_until_ms": 1,
    "next_from_ms": 1,
    "muted_until": 1000,
}
# Its fields are named after kinds of settings, and hold the time since which each is shared.
SHARES = "shares"
# Sessions compare it to notice that their key was revoked, so it must never fall.
KEY_CREATION = ("access_key", "created_at_ms")
CODE_STEP_MS = 30_000


def numbers_in(value: object) -> Iterator[float]:
    if isinstance(value, dict | list):
        for item in value.values() if isinstance(value, dict) else value:
            yield from numbers_in(item)
    elif isinstance(value, int | float):
        yield value


@dataclass(frozen=True, slots=True, kw_only=True)
class RegisterTimes:
    """Corrects the values that were written to one register while the clock was ahead.

    Attributes:
        stamps: The new timestamp for each wrong one.
        earliest_ms: No corrected time is earlier, so that it follows those that stay.
        kept: The numbers in the register's other values, which a write has only carried over.
    """

    scope: str
    mapping: TimeMapping
    stamps: Mapping[int, int]
    earliest_ms: int
    kept: Collection[float]

    def corrected(self, value: Any, name: str = "") -> Any:
        if isinstance(value, dict):
            return {
                field: self.corrected(item, "since_ms" if name == SHARES else field)
                for field, item in value.items()
            }
        if isinstance(value, list):
            return [self.corrected(item, name) for item in value]
        is_new_number = type(value) in (int, float) and value not in self.kept
        return self._number(value, name) if is_new_number else value

    def _number(self, value: float, name: str) -> float:
        number = int(value)
        if unit := DEADLINES.get(name):
            return self.mapping.deadline_ms(number * unit) // unit
        if name.endswith("hlc") and number > self.mapping.kept_until_hlc:
            return self.stamps.get(number) or hlc.pack(self._moment_ms(hlc.physical_ms(number)))
        if name.endswith("_ms") and (self.scope, name) != KEY_CREATION:
            return self._moment_ms(number)
        if (self.scope, name) == (USED_CODE_SCOPE, "step"):
            return self._moment_ms(number * CODE_STEP_MS) // CODE_STEP_MS
        return value

    def _moment_ms(self, shown_ms: int) -> int:
        if shown_ms <= self.mapping.kept_until_ms:
            return shown_ms
        return max(self.earliest_ms, self.mapping.moment_ms(shown_ms))
