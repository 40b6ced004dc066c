"""The sequence numbers of one writer that were applied: all up to a frontier, and ranges above it.

A number is contained exactly if it was added, whatever the order. The ranges, called islands, are
ascending and never touch.
"""

from bisect import bisect_left
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from typing import Any

Island = tuple[int, int]


@dataclass(frozen=True, slots=True)
class AppliedRanges:
    """A set of sequence numbers from 1 on.

    Attributes:
        frontier: Highest n for which 1..n are all in the set; 0 if 1 is missing.
        islands: Inclusive ranges above `frontier + 1`.
    """

    frontier: int = 0
    islands: tuple[Island, ...] = ()

    def contains(self, seq: int) -> bool:
        if 0 < seq <= self.frontier:
            return True
        # A rule that sends only some objects leaves thousands of islands.
        following = bisect_left(self.islands, (seq + 1,))
        return following > 0 and seq <= self.islands[following - 1][1]

    def add(self, seq: int) -> tuple[AppliedRanges, bool]:
        """Return the set with `seq`, and whether it was new."""
        return self.add_all([seq]), not self.contains(seq)

    def add_all(self, seqs: Iterable[int]) -> AppliedRanges:
        return self._merged([(seq, seq) for seq in seqs])

    def add_through(self, low: int, high: int) -> AppliedRanges:
        """Return the set with all of low..high; 1 <= low <= high."""
        assert 1 <= low <= high
        return self._merged([(low, high)])

    def _merged(self, added: list[Island]) -> AppliedRanges:
        if not added:
            return self
        untouched = bisect_left(self.islands, min(added))
        merged = [(0, self.frontier), *self.islands[:untouched]]
        for start, end in sorted([*self.islands[untouched:], *added]):
            if start <= merged[-1][1] + 1:
                merged[-1] = (merged[-1][0], max(merged[-1][1], end))
            else:
                merged.append((start, end))
        return AppliedRanges(merged[0][1], tuple(merged[1:]))

    def to_json(self) -> dict[str, Any]:
        return {"frontier": self.frontier, "islands": [list(island) for island in self.islands]}

    @classmethod
    def from_json(cls, value: Mapping[str, Any]) -> AppliedRanges:
        return cls(value["frontier"], tuple((low, high) for low, high in value["islands"]))
