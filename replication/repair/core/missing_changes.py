"""Detects that a node is behind, from the progress that its peers report.

A peer that is ahead is usually only a moment ahead. If the missing change has not arrived shortly
afterwards, this node is behind, and an object that it cannot find may exist. After a start, the
node counts as behind until it has reports from its peers.
"""

from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass, field

GRACE_SECONDS = 0.5
# A little longer than peers wait before they repeat unchanged gossip.
START_SECONDS_MAX = 15.0


@dataclass(frozen=True, slots=True)
class MissingChange:
    """A change that a peer had and this node lacked, `since` a monotonic time."""

    seq: int
    since: float


@dataclass(slots=True)
class LagTracker:
    """Tracks for each writer the change that has been missing for longest."""

    started_at: float
    _missing: dict[int, MissingChange] = field(default_factory=dict)
    _reported: set[str] = field(default_factory=set)

    def record(
        self, node_id: str, theirs: Mapping[int, int], own: Mapping[int, int], now: float
    ) -> None:
        """Record a peer's frontiers; read `own` after receiving them."""
        self._reported.add(node_id)
        self.discard_arrived(own)
        for actor, seq in theirs.items():
            if seq > own.get(actor, 0) and actor not in self._missing:
                self._missing[actor] = MissingChange(seq, now)

    def forget(self, now: float) -> None:
        """Reset to the state after a start."""
        self.started_at, self._missing, self._reported = now, {}, set()

    def discard_arrived(self, own: Mapping[int, int]) -> None:
        """Drop the changes that have arrived."""
        self._missing = {
            actor: one for actor, one in self._missing.items() if one.seq > own.get(actor, 0)
        }

    def current_until(self, peers: Collection[str], now: float) -> float:
        """Return the earliest time at which this node can be behind, whatever peers report."""
        if now - self.started_at < START_SECONDS_MAX and not self._reported.issuperset(peers):
            return now
        return min([now, *(change.since for change in self._missing.values())]) + GRACE_SECONDS


def highest_applied(frontiers: Iterable[Mapping[int, int]]) -> dict[int, int]:
    """Return for each writer the last change that any of these members has applied."""
    mark: dict[int, int] = {}
    for applied in frontiers:
        for actor, seq in applied.items():
            mark[actor] = max(seq, mark.get(actor, 0))
    return mark


def members_caught_up(
    mark: Mapping[int, int], frontiers: Mapping[str, Mapping[int, int]]
) -> set[str]:
    """Return the members that have applied each writer at least as far as a mark."""
    return {
        name
        for name, applied in frontiers.items()
        if all(applied.get(actor, 0) >= seq for actor, seq in mark.items())
    }
