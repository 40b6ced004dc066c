"""Collects the changes of a request or command for the audit log."""

from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from contextvars import ContextVar
from dataclasses import dataclass
from typing import Any

CHANGES_MAX = 100

Value = Mapping[str, Any] | None


@dataclass(frozen=True, slots=True)
class Change:
    """One value before and after; None where there was or is none."""

    what: str
    name: str
    before: Value
    after: Value


_collected: ContextVar[list[Change] | None] = ContextVar("trail", default=None)


@contextmanager
def collect_changes() -> Iterator[list[Change]]:
    """Yield a list that collects the changes noted in the block, at most `CHANGES_MAX`."""
    changes: list[Change] = []
    token = _collected.set(changes)
    try:
        yield changes
    finally:
        _collected.reset(token)


def record_change(what: str, name: str, before: Value, after: Value) -> None:
    """Record a change of a `what`, such as a `rule`, if `collect_changes` is active."""
    changes = _collected.get()
    if changes is not None and len(changes) < CHANGES_MAX:
        changes.append(Change(what, name, before, after))
