"""The sets of members in each of which a majority must agree.

While the membership changes, nodes count over different members. Until a majority of the former
members knows the change, a majority of both sets is needed. So two writes are never confirmed by
nodes that have no member in common.
"""

from collections.abc import Collection, Iterable
from dataclasses import dataclass

MEMBERS_MAX = 1000


def majority(size: int) -> int:
    """Return how many of `size` >= 1 members are more than half."""
    return size // 2 + 1


@dataclass(frozen=True, slots=True)
class Electorate:
    """Members over which majorities are counted.

    Attributes:
        current: The registered members, as this node knows them.
        settled: The members before changes that a majority may not know yet.
        unmet: Number of configured seeds that were never met.
        joining: Members whose new disk lacks confirmed writes: they count, but cannot confirm.
    """

    current: frozenset[str]
    settled: frozenset[str] = frozenset()
    unmet: int = 0
    joining: frozenset[str] = frozenset()

    def sets(self) -> tuple[tuple[frozenset[str], int], ...]:
        """Return each set with the number of its members that must agree."""
        sets = [(self.current, majority(len(self.current) + self.unmet))]
        if self.settled and self.settled != self.current:
            sets.append((self.settled, majority(len(self.settled))))
        return tuple(sets)

    def is_reached(self, nodes: Collection[str]) -> bool:
        """Return whether these nodes are a majority in each set."""
        agreeing = frozenset(nodes) - self.joining
        return all(len(members & agreeing) >= needed for members, needed in self.sets())

    def to_header(self) -> str:
        """Return the sets as text: names with commas, sets with semicolons.

        The third one has the joining members.
        """
        parts = [",".join(sorted(members)) for members, _ in self.sets()]
        if self.joining:
            parts = [*parts, ""][:2] + [",".join(sorted(self.joining))]
        return ";".join(parts)


def member_sets_from_header(text: str) -> tuple[frozenset[str], ...]:
    """Read the sets that `to_header` wrote; too long or empty ones are left out."""
    sets = [_node_ids_in_field(text, place) for place in (0, 1)]
    return tuple(members for members in sets if 0 < len(members) <= MEMBERS_MAX)


def joining_ids_from_header(text: str) -> frozenset[str]:
    return _node_ids_in_field(text, 2)


def _node_ids_in_field(text: str, place: int) -> frozenset[str]:
    parts = text.split(";")
    return frozenset(filter(None, parts[place].split(","))) if place < len(parts) else frozenset()


def is_change_acknowledged(electorate: Electorate, agreeing: Iterable[str]) -> bool:
    """Return whether enough nodes know a change of the membership.

    `agreeing` are nodes with the same table, and those that left on their own.
    """
    before = electorate.settled or electorate.current
    return len(before.intersection(agreeing)) >= majority(len(before))
