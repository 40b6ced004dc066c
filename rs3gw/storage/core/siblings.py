"""The state of a key is a set of siblings; the winner is a function of that set alone.

Dotted version vectors (Preguica et al. 2010): each sibling carries its own dot and the context
its writer had seen. `join` drops what the other side has seen and replaced, and keeps the rest.
Of a copy that a rule removed or restored, the set keeps the latest decision.
Laws: joining is commutative, associative and idempotent, so nodes that received the same events
in any order and number hold the same set. Never compare winners pairwise: with concurrent writes
that relation is not transitive, and nodes would end up different forever.
"""

from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass, field
from typing import Literal

from rs3gw.common.vector_clock import EMPTY_CLOCK, VectorClock
from rs3gw.storage.core import copy_wanted

Outcome = Literal["applied", "duplicate", "superseded"]
Dot = tuple[int, int]
NO_DOT: Dot = (0, 0)
# The version of keys whose bucket keeps no versions.
NULL_VERSION = "null"


@dataclass(frozen=True, slots=True)
class Stamp:
    """Identity and time of one change: the dot (actor, seq) and its hybrid logical time."""

    actor: int
    seq: int
    hlc: int

    def order_key(self) -> tuple[int, int, int]:
        """Return the total order of changes; unique, because dots are."""
        return (self.hlc, self.actor, self.seq)


@dataclass(frozen=True, slots=True)
class Sibling:
    """One of the values that a key holds; a delete is a value too.

    Attributes:
        payload: The entry of a value that is not stored yet.
        placing: Whether it is a copy that a rule has removed; see `rs3gw.storage.core.copy_wanted`.
        stand_in: If it is stored as a stand-in, the dot of its row; `stamp` is the original's.
        row_id: Its row in the index; 0 before it is stored.
        is_latest: Whether readers see that row; None if the row and its checksum disagree on that.
    """

    stamp: Stamp
    context: VectorClock
    is_tombstone: bool = False
    version_id: str = NULL_VERSION
    payload: object = field(default=None, compare=False)
    is_marker: bool = False
    placing: int = copy_wanted.HERE
    stand_in: Dot = NO_DOT
    row_id: int = field(default=0, compare=False)
    is_latest: bool | None = field(default=None, compare=False)

    @property
    def is_removed(self) -> bool:
        """Whether it is a copy that a rule has removed; it then reads as a delete."""
        return copy_wanted.is_removed(self.placing)

    @property
    def row_dot(self) -> Dot:
        """Return the dot under which its row and its attributes are stored."""
        return (self.stamp.actor, self.stamp.seq) if self.stand_in == NO_DOT else self.stand_in

    def is_delete(self) -> bool:
        """Return whether it says that the key is deleted, by a tombstone or a delete marker."""
        return self.is_tombstone or self.is_marker

    def history(self) -> VectorClock:
        """Return the causal history of this value, itself included."""
        return self.context.with_dot(self.stamp.actor, self.stamp.seq)


@dataclass(frozen=True, slots=True)
class JoinResult:
    """A key's state after a value arrived.

    Attributes:
        siblings: The new set, in a fixed order.
        dropped: Values that were in the set and are now replaced.
        outcome: `applied` when the value is in the new set for the first time.
    """

    siblings: tuple[Sibling, ...]
    dropped: tuple[Sibling, ...]
    outcome: Outcome


@dataclass(frozen=True, slots=True)
class ConcurrentWinner:
    """A concurrent value that a node shows instead of a change that it has received.

    Attributes:
        hlc: The timestamp of the value.
        context: All that the node has seen of the key. Only a writer of 0.5.0 reads it.
        seen: The history of the value, including itself. Only a writer of 0.5.0 reads it.
    """

    hlc: int
    context: VectorClock
    seen: VectorClock = EMPTY_CLOCK


def causal_context(siblings: Iterable[Sibling]) -> VectorClock:
    """Return the causal context of a set, which a new local write would follow."""
    seen: dict[int, int] = {}
    for sibling in siblings:
        for actor, seq in (*sibling.context.items(), (sibling.stamp.actor, sibling.stamp.seq)):
            if seq > seen.get(actor, 0):
                seen[actor] = seq
    return VectorClock(seen)


def join(current: Sequence[Sibling], incoming: Sibling) -> JoinResult:
    """Return the state of a key after `incoming` arrived.

    `current` holds the siblings of one key and version id; the context of the key is the join
    of theirs, which is complete because the newest value, or its tombstone, always stays.
    """
    stamp = incoming.stamp
    same = [s for s in current if (s.stamp.actor, s.stamp.seq) == (stamp.actor, stamp.seq)]
    if any(_placing_rank(s) >= _placing_rank(incoming) for s in same):
        return JoinResult(tuple(current), (), "duplicate")
    if not same and causal_context(current).covers(stamp.actor, stamp.seq):
        return JoinResult(tuple(current), (), "superseded")
    seen = incoming.context
    dropped = tuple(s for s in current if s in same or seen.covers(s.stamp.actor, s.stamp.seq))
    kept = [s for s in current if s not in dropped]
    siblings = sorted([*kept, incoming], key=lambda s: s.stamp.order_key())
    return JoinResult(tuple(siblings), dropped, "applied")


def _placing_rank(sibling: Sibling) -> tuple[int, bool, Dot]:
    """Return the rank of a state of a write; the greater one wins."""
    return sibling.placing, sibling.is_marker, sibling.stand_in


# Chooses one of several concurrent values; a function of their set alone, whatever the order.
PickWinner = Callable[[Sequence[Sibling]], Sibling]


def last_write(siblings: Iterable[Sibling]) -> Sibling:
    """Return the value with the greatest (hlc, actor, seq)."""
    return max(siblings, key=lambda s: s.stamp.order_key())


def concurrent_values(siblings: Sequence[Sibling]) -> tuple[Sibling, ...]:
    """Return the values that no other value has seen, in a fixed order.

    The newest value has usually seen all others, so that is checked first.
    """
    if len(siblings) < 2:
        return tuple(siblings)
    newest = last_write(siblings)
    beside = [s for s in siblings if not newest.context.covers(s.stamp.actor, s.stamp.seq)]
    if len(beside) < 2:
        return (newest,)
    seen = VectorClock()
    for sibling in beside:
        seen = seen.merge(sibling.context)
    found = [s for s in beside if not seen.covers(s.stamp.actor, s.stamp.seq)]
    return tuple(sorted(found, key=lambda s: s.stamp.order_key()))


def conflicting_values(siblings: Sequence[Sibling]) -> tuple[Sibling, ...]:
    """Return the concurrent values of a key, in a fixed order; () if there is no conflict.

    Deleted versions and removed copies do not compete, and deletes alone are no conflict.
    """
    if len(siblings) < 2:
        return ()
    values = [
        s
        for s in siblings
        if not s.is_removed and (not s.is_tombstone or s.version_id == NULL_VERSION)
    ]
    found = concurrent_values(values)
    return found if len(found) > 1 and not all(s.is_delete() for s in found) else ()


def winner(siblings: Iterable[Sibling], pick: PickWinner = last_write) -> Sibling | None:
    """Return the winning value of one version; None if there is none.

    Args:
        siblings: All values of the version.
        pick: Chooses among concurrent values. A version with an id of its own was written once;
            of its values the last counts.
    """
    values = _without_removed_copies(siblings)
    if len(values) < 2:
        return values[0] if values else None
    return pick(values) if values[0].version_id == NULL_VERSION else last_write(values)


def _without_removed_copies(siblings: Iterable[Sibling]) -> list[Sibling]:
    """Return the values without removed copies, unless there are no others.

    So removing a copy never hides a concurrent write.
    """
    values = list(siblings)
    if len(values) < 2:
        return values
    return [s for s in values if not s.is_removed] or values


def latest(siblings: Iterable[Sibling], pick: PickWinner = last_write) -> Sibling | None:
    """Return the value of a key, with all its versions, that readers see without a version id.

    A version whose winner is a tombstone was deleted and ranks below those that were not;
    where all were deleted, the newest tombstone is returned. `pick` is called only where versions
    are concurrent.
    """
    versions: dict[str, list[Sibling]] = {}
    for sibling in siblings:
        versions.setdefault(sibling.version_id, []).append(sibling)
    winners = [best for values in versions.values() if (best := winner(values, pick))]
    shown = _without_removed_copies(concurrent_values([s for s in winners if not s.is_tombstone]))
    if shown:
        return shown[0] if len(shown) == 1 else pick(shown)
    return last_write(winners) if winners else None


def concurrent_winner(
    siblings: Sequence[Sibling], change: Sibling, pick: PickWinner = last_write
) -> ConcurrentWinner | None:
    """Return the concurrent value that readers see instead of a change in the key's set.

    None if they see the change, or a write that follows it.

    Args:
        siblings: All values of the key, the change among them unless it was replaced.
        change: The change; only its stamp, version id and kind count.
        pick: Chooses among concurrent values.
    """
    dot = change.stamp.actor, change.stamp.seq
    if change.is_tombstone:
        best = winner((s for s in siblings if s.version_id == change.version_id), pick)
    else:
        best = latest(siblings, pick)
    is_there = any((s.stamp.actor, s.stamp.seq) == dot for s in siblings)
    if best is None or not is_there or best.history().covers(*dot):
        return None
    return ConcurrentWinner(best.stamp.hlc, causal_context(siblings), best.history())


def overtaking_values(siblings: Iterable[Sibling], write: Sibling) -> list[Sibling]:
    """Return the values that are concurrent with a write, and are later or served instead of it.

    Args:
        siblings: All values of the key; the write may have been replaced.
        write: The write to compare with. Only its stamp and its context are read.
    """
    return [
        value
        for value in siblings
        if not write.history().covers(value.stamp.actor, value.stamp.seq)
        and not value.context.covers(write.stamp.actor, write.stamp.seq)
        and (value.is_latest or value.stamp.order_key() > write.stamp.order_key())
    ]
