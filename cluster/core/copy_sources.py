"""Decides which members a joining node must copy before it counts.

If W of N members confirmed a write, one of them may have been this node's lost disk. Then W - 1 of
the others have it. So the node copies N - W + 1 others: at least one of them has the write.
"""

from collections.abc import Collection, Iterable
from dataclasses import dataclass

from cluster.core.voting_sets import majority

NAMES_CHARS_MAX = 250


@dataclass(frozen=True, slots=True)
class PendingSources:
    """A joining node must copy from `count` of these nodes."""

    count: int
    nodes: tuple[str, ...]

    def to_label(self) -> str:
        """Return the text for the node's metadata; names that do not fit are left out."""
        return f"{self.count}:{','.join(self.nodes)}"[:NAMES_CHARS_MAX].rstrip(",")

    def to_sentence(self) -> str:
        names = ", ".join(self.nodes)
        whom = names if self.count >= len(self.nodes) else f"{self.count} of {names}"
        return (
            f"It waits for {whom}, which may have the only copy of changes confirmed before it "
            "joined. Start such a node. If it has lost its data directory too, set it up again "
            "with its name and its disks. If it is lost for good, remove it from the cluster. In "
            "both cases, changes that only the lost data directories had are gone."
        )


def pending_sources_from_label(text: str) -> PendingSources | None:
    count, _, names = text.partition(":")
    nodes = tuple(filter(None, names.split(",")))
    return PendingSources(int(count), nodes) if count.isdecimal() and nodes else None


def pending_sources(
    own_id: str, member_sets: Iterable[frozenset[str]], copied: Collection[str]
) -> PendingSources | None:
    """Return which nodes a joining one still has to copy; None if it lacks no confirmed write.

    Args:
        member_sets: Sets over which majorities are, or were a moment ago, counted. They contain
            this node if it was a member with another disk.
        copied: Members copied since they know of this node's new disk; this node too if it still
            has its old disk.
    """
    largest = None
    for members in member_sets:
        others = members - {own_id}
        needed = min(len(others), len(members) - majority(len(members)) + 1)
        count = needed - len(members.intersection(copied))
        if count > 0 and (largest is None or count > largest.count):
            largest = PendingSources(count, tuple(sorted(others.difference(copied))))
    return largest
