"""Counts the copies of a large body during its write, and chooses substitutes for its holders."""

from collections.abc import Mapping, Sequence
from collections.abc import Set as AbstractSet
from dataclasses import dataclass

from replication.log.core.durability import CopyRule


@dataclass(slots=True, kw_only=True)
class BodyCopies:
    """The copies of one body. A copy counts once its member has confirmed the entry too.

    Attributes:
        candidates: The members that may take a copy, best first.
        zones: The failure domain of each member.
        asked: Those that were asked to take one.
        stored: Those that have one.
    """

    size_bytes: int
    rule: CopyRule
    candidates: Sequence[str]
    zones: Mapping[str, str]
    asked: set[str]
    stored: set[str]

    def state(self, *, confirmed: AbstractSet[str], failed: AbstractSet[str]) -> str:
        """Return `reached`, `impossible` if too few members are left, else `pending`."""
        counted = self.stored & confirmed
        if not self.missing(counted):
            return "reached"
        possible = counted | (set(self.candidates) - failed)
        return "impossible" if self.missing(possible) else "pending"

    def missing(self, holders: AbstractSet[str]) -> int:
        """Return how many copies are needed besides those on these members."""
        lacks_zone = self.rule.needs_two_zones and len(set(map(self.zones.get, holders))) < 2
        return max(self.rule.copies - len(holders), int(lacks_zone))

    def ask_substitutes(
        self, *, confirmed: AbstractSet[str], given_up: AbstractSet[str]
    ) -> list[str]:
        """Return the members to ask now in place of those `given_up`, and count them as asked.

        They are among those that have confirmed the entry, and so have just answered.
        """
        expected = (self.stored & confirmed) | (self.asked - given_up)
        chosen = []
        for node_id in self.candidates:
            is_free = node_id in confirmed and node_id not in given_up
            if is_free and self.missing(expected | {node_id}) < self.missing(expected):
                expected.add(node_id)
                chosen.append(node_id)
        self.asked.update(chosen)
        return chosen
