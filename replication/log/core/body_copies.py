"""Counts the copies of a large body during its write, and chooses substitutes for its holders."""

from collections.abc import Mapping, Sequence
from collections.abc import Set as AbstractSet
from dataclasses import dataclass, field

from replication.log.core.durability import CopyRule


def choose_keepers(with_room: Sequence[str], zones: Mapping[str, str], count: int) -> list[str]:
    """Return who keeps a body, of the members with room in their order; other zones come first."""
    left, chosen = list(with_room), list[str]()
    while left and len(chosen) < count:
        taken = [zones[node_id] for node_id in chosen]
        shares = [taken.count(zones[node_id]) for node_id in left]
        chosen.append(left.pop(shares.index(min(shares))))
    return chosen


def missing_copies(rule: CopyRule, zones: Mapping[str, str], holders: AbstractSet[str]) -> int:
    """Return how many copies are needed besides those on these members."""
    lacks_zone = rule.needs_two_zones and len(set(map(zones.get, holders))) < 2
    return max(rule.copies - len(holders), int(lacks_zone))


@dataclass(slots=True, kw_only=True)
class BodyCopies:
    """The copies of one body. A copy counts once its member has confirmed the entry too.

    Attributes:
        candidates: The members that may take a copy, best first.
        zones: The failure domain of each member.
        asked: Those that were asked to take one.
        stored: Those that have one.
        full: Those that have no room for one.
    """

    size_bytes: int
    rule: CopyRule
    candidates: Sequence[str]
    zones: Mapping[str, str]
    asked: set[str]
    stored: set[str]
    full: set[str] = field(default_factory=set)

    def state(self, *, confirmed: AbstractSet[str], failed: AbstractSet[str]) -> str:
        """Return `reached`, `impossible` if too few members are left, else `pending`."""
        counted = self.stored & confirmed
        if not self.missing(counted):
            return "reached"
        possible = counted | (set(self.candidates) - failed - self.full)
        return "impossible" if self.missing(possible) else "pending"

    def missing(self, holders: AbstractSet[str]) -> int:
        return missing_copies(self.rule, self.zones, holders)

    def ask_substitutes(
        self, *, confirmed: AbstractSet[str], given_up: AbstractSet[str]
    ) -> list[str]:
        """Return the members to ask now in place of those `given_up`, and count them as asked.

        They are among those that have confirmed the entry, and so have just answered.
        """
        given_up = given_up | self.full
        expected = (self.stored & confirmed) | (self.asked - given_up)
        chosen = []
        for node_id in self.candidates:
            is_free = node_id in confirmed and node_id not in given_up
            if is_free and self.missing(expected | {node_id}) < self.missing(expected):
                expected.add(node_id)
                chosen.append(node_id)
        self.asked.update(chosen)
        return chosen
