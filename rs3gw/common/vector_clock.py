"""Vector clocks: the highest sequence number seen of each writer.

A `VectorClock` maps an actor to the highest sequence number seen of it; an actor that is not
there counts as 0. Under `merge` the clocks form a lattice: commutative, associative and
idempotent, and a merge is never below either side (Fidge 1988, Mattern 1989).
"""

from collections.abc import ItemsView, Iterator, Mapping
from enum import StrEnum
from itertools import starmap
from operator import methodcaller


class Causality(StrEnum):
    """Causal order of two vector clocks."""

    EQUAL = "equal"
    BEFORE = "before"
    AFTER = "after"
    CONCURRENT = "concurrent"


class VectorClock(Mapping[int, int]):
    """An immutable version vector."""

    __slots__ = ("_entries",)

    def __init__(self, entries: Mapping[int, int] | None = None) -> None:
        self._entries = dict(entries or ())
        if self._entries and min(self._entries.values()) <= 0:
            self._entries = {actor: seq for actor, seq in self._entries.items() if seq > 0}

    def __getitem__(self, actor: int) -> int:
        return self._entries[actor]

    def __iter__(self) -> Iterator[int]:
        return iter(self._entries)

    def __len__(self) -> int:
        return len(self._entries)

    def __hash__(self) -> int:
        return hash(frozenset(self._entries.items()))

    def __repr__(self) -> str:
        return f"VectorClock({self._entries})"

    def items(self) -> ItemsView[int, int]:
        return self._entries.items()

    def covers(self, actor: int, seq: int) -> bool:
        """Return whether this clock includes the event (actor, seq)."""
        return seq <= self._entries.get(actor, 0)

    def increment(self, actor: int) -> VectorClock:
        """Return the clock after one more event of `actor`."""
        return self.with_dot(actor, self._entries.get(actor, 0) + 1)

    def with_dot(self, actor: int, seq: int) -> VectorClock:
        """Return the clock that has also seen (actor, seq) and all before it."""
        return VectorClock({**self._entries, actor: max(seq, self._entries.get(actor, 0))})

    def merge(self, other: Mapping[int, int]) -> VectorClock:
        """Return the least upper bound of the two clocks."""
        merged = dict(self._entries)
        for actor, seq in other.items():
            if seq > merged.get(actor, 0):
                merged[actor] = seq
        return VectorClock(merged)

    def dominates(self, other: Mapping[int, int]) -> bool:
        """Return whether this clock includes every event of `other`."""
        return all(seq <= self._entries.get(actor, 0) for actor, seq in other.items())

    def compare(self, other: VectorClock) -> Causality:
        """Return whether this clock equals, precedes, follows or is concurrent with `other`."""
        ahead, behind = self.dominates(other), other.dominates(self)
        if ahead and behind:
            return Causality.EQUAL
        if ahead:
            return Causality.AFTER
        return Causality.BEFORE if behind else Causality.CONCURRENT

    def to_json(self) -> dict[str, int]:
        """Return a JSON object; actors become strings, because JSON keys are."""
        return {str(actor): seq for actor, seq in sorted(self._entries.items())}

    def to_text(self) -> str:
        """Return the JSON text in the form of PostgreSQL's `jsonb`, which puts short keys first."""
        if len(self._entries) < 2:
            return "{" + "".join(starmap('"{}": {}'.format, self._entries.items())) + "}"
        pairs = sorted(starmap('"{}": {}'.format, self._entries.items()))
        return "{" + ", ".join(sorted(pairs, key=methodcaller("index", ":"))) + "}"

    @classmethod
    def from_json(cls, value: Mapping[str, int]) -> VectorClock:
        """Return the clock that `to_json` wrote.

        Raises:
            ValueError: A key or a number is not an integer.
        """
        return cls(dict(zip(map(int, value), map(int, value.values()), strict=True)))


EMPTY_CLOCK = VectorClock()
