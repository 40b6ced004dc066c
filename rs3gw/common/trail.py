"""What a request or command has changed, gathered for whoever keeps the log of it.

Code that changes a value notes it here. Without a gatherer above it that does nothing.
"""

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


_gathered: ContextVar[list[Change] | None] = ContextVar("trail", default=None)


@contextmanager
def gathering() -> Iterator[list[Change]]:
    """Yield a list that holds every change noted inside, at most `CHANGES_MAX` of them."""
    changes: list[Change] = []
    token = _gathered.set(changes)
    try:
        yield changes
    finally:
        _gathered.reset(token)


def note(what: str, name: str, before: Value, after: Value) -> None:
    """Note a change.

    Args:
        what: What kind of thing it is, such as `rule`.
        name: Which one.
        before: The value until now.
        after: The value from now on.
    """
    changes = _gathered.get()
    if changes is not None and len(changes) < CHANGES_MAX:
        changes.append(Change(what, name, before, after))
