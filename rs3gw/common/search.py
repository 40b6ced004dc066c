"""The admin's search; each app registers its finders with `@finder`.

A finder runs for every keystroke, so it must use an index or read few rows.
"""

from collections.abc import Callable, Iterable
from dataclasses import dataclass
from itertools import islice
from typing import Protocol

HITS_MAX = 6
TEXT_CHARS_MAX = 1100


class Reader(Protocol):
    """The user who searches."""

    def has_perm(self, perm: str, /) -> bool:
        """Return whether the user has a permission."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Hit:
    """One search result.

    Attributes:
        more: Another page about it, by label and address.
        right: The permission needed to open it; "" for none.
    """

    title: str
    url: str
    note: str = ""
    more: tuple[str, str] | None = None
    right: str = ""


Find = Callable[[str], Iterable[Hit]]


@dataclass(frozen=True, slots=True)
class Finder:
    """A search function for users with the permission `right`; a lower `rank` is listed first."""

    title: str
    icon: str
    right: str
    rank: int
    find: Find


@dataclass(frozen=True, slots=True)
class Found:
    """Hits of one kind."""

    title: str
    icon: str
    hits: tuple[Hit, ...]


_finders: dict[str, Finder] = {}


def finder(title: str, *, icon: str, right: str = "", rank: int) -> Callable[[Find], Find]:
    """Register a search function under a title, for users with the Django permission `right`."""

    def keep(find: Find) -> Find:
        _finders[title] = Finder(title, icon, right, rank, find)
        return find

    return keep


def search(text: str, reader: Reader) -> list[Found]:
    """Return the results that a user may see, grouped by kind."""
    wanted = text.strip()[:TEXT_CHARS_MAX]
    if not wanted or "\0" in wanted:
        return []
    found = []
    for one in sorted(_finders.values(), key=lambda one: one.rank):
        if one.right and not reader.has_perm(one.right):
            continue
        allowed = (hit for hit in one.find(wanted) if not hit.right or reader.has_perm(hit.right))
        hits = tuple(islice(allowed, HITS_MAX))
        if hits:
            found.append(Found(one.title, one.icon, hits))
    return found
