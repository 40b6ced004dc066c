"""The admin's search; each app registers its finders with `@finder`.

A finder runs for every keystroke, so it must use an index or read few rows.
"""

from collections.abc import Callable, Iterable
from dataclasses import dataclass
from itertools import islice

HITS_MAX = 6
TEXT_CHARS_MAX = 1100


@dataclass(frozen=True, slots=True, kw_only=True)
class Hit:
    """One search result.

    Attributes:
        more: Label and URL of a second page about it.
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
    # Whether it limits its results to what a member of teams may see.
    knows_members: bool


_finders: dict[str, Finder] = {}


def register_finder(
    title: str, *, icon: str, right: str = "", rank: int, knows_members: bool = False
) -> Callable[[Find], Find]:
    """Register a search function under a title, for users with the Django permission `right`."""

    def register(find: Find) -> Find:
        _finders[title] = Finder(title, icon, right, rank, find, knows_members)
        return find

    return register


def search(
    text: str, has_perm: Callable[[str], bool], *, is_member: bool = False
) -> list[tuple[Finder, list[Hit]]]:
    """Return the results that a user may see, grouped by their finder."""
    text = text.strip()[:TEXT_CHARS_MAX]
    if not text or "\0" in text:
        return []
    groups = []
    for kind in sorted(_finders.values(), key=lambda kind: kind.rank):
        if not (kind.knows_members if is_member else not kind.right or has_perm(kind.right)):
            continue
        allowed = (hit for hit in kind.find(text) if not hit.right or has_perm(hit.right))
        if hits := list(islice(allowed, HITS_MAX)):
            groups.append((kind, hits))
    return groups
