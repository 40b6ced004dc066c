"""The result of a MinIO import for each bucket, setting, policy, group, user and key."""

from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from enum import StrEnum

from rs3gw.common.errors import Rs3gwError


class Result(StrEnum):
    NEW = "new"
    EXISTS = "exists"
    SKIPPED = "skipped"


class Skipped(Rs3gwError):
    """One item cannot be imported; the others can."""


@dataclass(slots=True)
class Item:
    """One thing that MinIO has; `notes` say what of it does not fit."""

    kind: str
    name: str
    result: Result = Result.NEW
    notes: list[str] = field(default_factory=list)


@dataclass(slots=True)
class Report:
    """What was imported from MinIO, or would be."""

    is_dry_run: bool
    items: list[Item] = field(default_factory=list)

    @contextmanager
    def item(self, kind: str, name: str) -> Iterator[Item]:
        """Add an item; an error inside skips it, unless another try may succeed."""
        item = Item(kind, name)
        self.items.append(item)
        try:
            yield item
        except Rs3gwError as error:
            if error.retryable:
                raise
            item.result = Result.SKIPPED
            item.notes.append(error.message)
        item.notes = list(dict.fromkeys(item.notes))

    def usable(self, kind: str) -> set[str]:
        """Return the names of a kind that are here as they were in MinIO."""
        return {one.name for one in self.items if one.kind == kind and one.result != Result.SKIPPED}

    @property
    def summary(self) -> str:
        new, exists, skipped = (sum(i.result == one for i in self.items) for one in Result)
        lead = "Dry run, nothing was changed" if self.is_dry_run else "Imported"
        return f"{lead}: {new} new, {exists} here already, {skipped} skipped."
