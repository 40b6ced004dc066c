"""Computes which changes all nodes of a region have, and so which old records can be removed.

Every change is an event, numbered by its writer (`actor`). A member is a node of the region. Each
member reports its frontiers (the number up to which it has applied each writer's events) and up to
which number a writer's events have left its log. A tombstone is the record of a delete, and
siblings are the concurrent values of one version of a key.

- An event that every registered member has applied, and that has been sent to every destination,
  can leave the log. Failed members count. Evicted members, which must catch up by other means,
  do not.
- A tombstone keeps older values of its key from coming back. It can go once no such value can
  arrive: every member has applied all changes that precede it, no log has any of them, and every
  change that a member made before it knew the tombstone is here.
- A write that has lost to a tombstone can go earlier, because the tombstone stays and beats the
  write again if it arrives once more.

Age alone never decides; it only delays.
"""

from collections.abc import Callable, Collection, Container, Iterable, Mapping, Sequence
from dataclasses import dataclass, field

from rs3gw.common.vector_clock import VectorClock
from rs3gw.storage.core.siblings import Dot, PickWinner, Sibling, last_write, winner


@dataclass(frozen=True, slots=True, kw_only=True)
class MemberProgress:
    """The progress that a member last reported. All its fields describe the same moment.

    Attributes:
        writers: The member's own writer IDs, one for each shard of its log.
        frontiers: For each writer, the number up to which the member has applied all changes.
        settled: For its own writers and those of other regions, the number up to which no event is
            left in its log. The member will not send those events any more.
    """

    writers: frozenset[int] = frozenset()
    frontiers: Mapping[int, int] = field(default_factory=dict)
    settled: Mapping[int, int] = field(default_factory=dict)


@dataclass(frozen=True, slots=True, kw_only=True)
class CommonProgress:
    """The progress common to all registered members, as far as this node knows.

    Attributes:
        stable: The number up to which everyone has applied each writer's changes.
        settled: The number up to which no log has an event of a writer. A writer that is missing
            has no log any more, because its disk is gone.
        silent: Members that have not reported anything. While there are any, nothing is stable.
        ahead: Members with changes that have not arrived here.
        writers: The writer ids that the members use now.
    """

    stable: VectorClock
    settled: Mapping[int, int]
    silent: tuple[str, ...] = ()
    ahead: tuple[str, ...] = ()
    writers: frozenset[int] = frozenset()

    def is_settled(self, value: Sibling) -> bool:
        """Return whether no change that precedes a value, or is concurrent with it, can arrive.

        Preceding changes of a writer that has no log any more are ignored, because nobody can send
        them.
        """
        stamp = value.stamp
        if self.ahead or not self._is_stable_and_trimmed(stamp.actor, stamp.seq):
            return False
        context = value.context.items()
        return all(self._is_stable_and_trimmed(a, seq) for a, seq in context if a in self.settled)

    def has_spread(self, dot: Dot, logged_here: Container[Dot]) -> bool:
        """Return whether a change has been passed on to all members, as far as this node can tell.

        Frontiers show that only for the members' own writers. Nobody reports any more on the writer
        of a site that was restored or unpaired, and a copied change counts in no frontier. A change
        of any other writer has therefore spread once this node's log no longer has to forward it.
        """
        if dot[0] in self.writers:
            return self._is_stable_and_trimmed(*dot)
        return dot not in logged_here

    def _is_stable_and_trimmed(self, actor: int, seq: int) -> bool:
        """Return whether all members have applied an event, and no log still has it."""
        return seq <= self.stable.get(actor, 0) and seq <= self.settled.get(actor, seq)

    def has_reached(self, mark: Mapping[int, int]) -> bool:
        """Return whether all events up to each writer's number in `mark` are stable and trimmed."""
        return not self.ahead and all(
            self._is_stable_and_trimmed(actor, seq)
            for actor, seq in mark.items()
            if actor in self.settled
        )


def common_progress(
    own: MemberProgress, others: Mapping[str, MemberProgress | None]
) -> CommonProgress:
    """Return the progress common to all members.

    Args:
        own: The progress of this node, read after the others' reports were saved.
        others: The reports of the other registered members that are not evicted, including failed
            ones; None for a member that has reported nothing since it joined or got a new disk.
    """
    silent = tuple(sorted(name for name, report in others.items() if report is None))
    reported = {name: report for name, report in others.items() if report is not None}
    everyone = [own, *reported.values()]
    stable = VectorClock() if silent else _min_frontiers([report.frontiers for report in everyone])
    ahead = tuple(sorted(name for name, report in reported.items() if _is_peer_ahead(report, own)))
    return CommonProgress(
        stable=stable,
        settled=_trimmed_frontiers(everyone),
        silent=silent,
        ahead=ahead,
        writers=frozenset(actor for report in everyone for actor in report.writers),
    )


def _min_frontiers(frontiers: Sequence[Mapping[int, int]]) -> VectorClock:
    """Return the lowest frontier of each writer that occurs in all the reports."""
    actors = set(frontiers[0]).intersection(*frontiers[1:])
    return VectorClock({actor: min(known[actor] for known in frontiers) for actor in actors})


def _is_peer_ahead(report: MemberProgress, own: MemberProgress) -> bool:
    """Return whether a member has made changes that this node has not applied yet."""
    return any(own.frontiers.get(a, 0) < report.frontiers.get(a, 0) for a in report.writers)


def _trimmed_frontiers(everyone: Sequence[MemberProgress]) -> dict[int, int]:
    """Return the number up to which each writer's events have left all logs.

    Only its own node logs a writer of this region; events of another region may be in any log.
    """
    settled = {a: report.settled.get(a, 0) for report in everyone for a in report.writers}
    for actor in {a for report in everyone for a in report.settled} - settled.keys():
        settled[actor] = min(report.settled.get(actor, 0) for report in everyone)
    return settled


def remote_writers(everyone: Iterable[MemberProgress]) -> frozenset[int]:
    """Return the IDs of the writers of other regions that occur in the members' reports."""
    known = list(everyone)
    of_members = {actor for report in known for actor in report.writers}
    return frozenset({actor for report in known for actor in report.settled} - of_members)


def collectable_siblings(
    siblings: Sequence[Sibling],
    is_settled: Callable[[Sibling], bool],
    pick: PickWinner = last_write,
) -> tuple[Sibling, ...]:
    """Return which values of one version can be removed without readers noticing.

    If a delete won, all values go at once or none: without the tombstone, an older value would
    show. If an object won, the tombstones that lost go.

    Args:
        siblings: All values of one version of a key.
        is_settled: Returns whether nothing older than a value, or concurrent with it, can arrive.
        pick: Chooses among concurrent values.
    """
    best = winner(siblings, pick)
    if best is None:
        return ()
    settled = tuple(s for s in siblings if is_settled(s))
    if not best.is_tombstone:
        return tuple(s for s in settled if s.is_tombstone)
    return settled if len(settled) == len(siblings) else ()


def writes_that_lost_to_a_delete(
    siblings: Sequence[Sibling],
    has_spread: Callable[[Sibling], bool],
    pick: PickWinner = last_write,
) -> tuple[Sibling, ...]:
    """Return the writes of one version that can be removed while the winning tombstone stays.

    Removing them ends their conflict, which would otherwise keep their bodies for as long as any
    value is not settled, and that may be for ever. The writes go at once or not at all, because a
    resolver might prefer a remaining write to the delete.

    Args:
        siblings: All values of one version of a key.
        has_spread: Returns whether a value is old enough, and was passed on to all members.
        pick: Chooses among concurrent values.
    """
    best = winner(siblings, pick)
    if best is None or not best.is_tombstone or not all(map(has_spread, siblings)):
        return ()
    return tuple(s for s in siblings if not s.is_tombstone)


@dataclass(frozen=True, slots=True, kw_only=True)
class BacklogLimits:
    """The maximum backlog of one destination; 0 for no limit."""

    events: int = 0
    size_bytes: int = 0
    age_seconds: float = 0.0


def exceeded_limit(
    limits: BacklogLimits, *, events: int, size_bytes: int, age_seconds: float
) -> str:
    """Return a message naming the limit that a destination exceeds; "" for none."""
    if limits.events and events > limits.events:
        return f"{events:,} changes are waiting for it; the limit is {limits.events:,}"
    if limits.size_bytes and size_bytes > limits.size_bytes:
        return f"{size_bytes:,} bytes are waiting for it; the limit is {limits.size_bytes:,}"
    if limits.age_seconds and age_seconds > limits.age_seconds:
        return (
            f"a change has waited for it for {age_seconds:.0f} s; the limit is "
            f"{limits.age_seconds:.0f} s"
        )
    return ""


def may_evict(*, registered: int, reachable: int, evicted: int) -> bool:
    """Return whether one more member may be evicted without an operator's decision.

    A minority that was cut off must not evict the majority, and the members that stay must be a
    majority.

    Args:
        registered: Members that count for a majority, this node and evicted ones included.
        reachable: Number of them that are reachable, this node included.
        evicted: Number of them that are evicted already.
    """
    majority = registered // 2 + 1
    return reachable >= majority and registered - evicted - 1 >= majority


def numbers_to_ranges(numbers: Collection[int]) -> list[tuple[int, int]]:
    """Return numbers as inclusive ranges, ascending and as few as possible."""
    ranges: list[tuple[int, int]] = []
    for number in sorted(set(numbers)):
        if ranges and ranges[-1][1] == number - 1:
            ranges[-1] = (ranges[-1][0], number)
        else:
            ranges.append((number, number))
    return ranges
